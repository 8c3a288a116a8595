/**
 * One record of a checked batch in the pipeline. Its fields are found when the first is asked for.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { Draft, type Refusal } from "@effectmq/messaging/pipeline/Draft"
import { encodeHeaders, type RecordHeader } from "@effectmq/schemas/record/RecordHeaders"

/** What holds for the producer on one topic. */
export interface RecordGuard {
  topicOf(key: Buffer | undefined): string
  mayUseKey(key: Buffer): boolean
  /** For the record that begins at this byte of the batch's records. */
  sourceIdAt?(start: number): string | undefined
}

interface Fields {
  /** Attributes, timestamp and offset, as they are encoded. */
  readonly prefix: Buffer
  readonly offsetDelta: number
  readonly key: Buffer | undefined
  readonly value: Buffer | undefined
  readonly headers: Buffer
}

const readBytes = (reader: ByteReader): Buffer | undefined => {
  const size = reader.varint()
  return size < 0 ? undefined : reader.bytes(size)
}

const writeBytes = (writer: ByteWriter, bytes: Buffer | undefined): void => {
  writer.varint(bytes?.length ?? -1)
  if (bytes !== undefined) writer.bytes(bytes)
}

export class RecordDraft extends Draft {
  private found: Fields | undefined = undefined

  constructor(
    private readonly records: Buffer,
    /** Where its length stands. */
    readonly start: number,
    private readonly body: number,
    readonly end: number,
    private readonly guard: RecordGuard
  ) {
    super()
  }

  /** Those of the unpacked records of a batch. @throws BytesError */
  static *of(records: Buffer, guard: RecordGuard): Generator<RecordDraft> {
    const reader = new ByteReader(records)
    while (reader.remaining > 0) {
      const start = reader.position
      const body = reader.skip(reader.varint())
      yield new RecordDraft(records, start, body, reader.position, guard)
    }
  }

  get sourceId(): string | undefined {
    return this.guard.sourceIdAt?.(this.start)
  }

  private get fields(): Fields {
    if (this.found !== undefined) return this.found
    const { body, end, records } = this
    const reader = new ByteReader(records, body + 1, end)
    // A timestamp may be beyond what a number holds.
    while (reader.uint8() > 0x7f) {}
    const offsetDelta = reader.varint()
    const prefix = records.subarray(body, reader.position)
    this.found = {
      prefix,
      offsetDelta,
      key: readBytes(reader),
      value: readBytes(reader),
      headers: reader.bytes(reader.remaining)
    }
    return this.found
  }

  get offsetDelta(): number {
    return this.fields.offsetDelta
  }

  protected readKey(): Buffer | undefined {
    return this.fields.key
  }

  protected readPayload(): Buffer | undefined {
    return this.fields.value
  }

  protected readHeaders(): ReadonlyArray<RecordHeader> {
    const reader = new ByteReader(this.fields.headers)
    return Array.from({ length: reader.varint() }, () => ({ name: reader.utf8(reader.varint()), value: readBytes(reader) }))
  }

  get topic(): string {
    return this.guard.topicOf(this.key)
  }

  check(): Refusal | undefined {
    if (this.newKey === undefined || this.guard.mayUseKey(this.newKey)) return undefined
    return { code: "denied", reason: "the client may not publish to the MQTT topic of the changed key" }
  }

  /** With its length before it. */
  encode(): ReadonlyArray<Buffer> {
    const body = new ByteWriter()
    body.bytes(this.fields.prefix)
    writeBytes(body, this.key)
    writeBytes(body, this.payload)
    body.bytes(this.newHeaders === undefined ? this.fields.headers : encodeHeaders(this.headers))
    const length = new ByteWriter({ sizeBytes: 8 })
    length.varint(body.position)
    return [length.view(), body.view()]
  }
}

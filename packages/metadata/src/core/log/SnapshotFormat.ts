/**
 * The metadata as bytes: what a Raft snapshot, a follower that is far behind, and a file made by `effectmq cluster snapshot` hold.
 *
 *     header line    {"_tag":"MetadataSnapshot","_version":1,"chain":<64 hex digits>,"index":<n>,"sequence":<n>}
 *     event lines    as in the log (schemas/metadata/MetadataCodec)
 *     last line      {"_tag":"SnapshotEnd","_version":1,"lines":<n of events>,"sha256":<64 hex digits>}
 *
 * Every line ends with a line feed. `index` is that of the last entry applied and `chain` the hash there; `sequence` is the version of
 * the image. `sha256` is over every byte before the last line. Chunks are cut anywhere.
 * In a file of `effectmq cluster recover --save` the header also has `origin`, and in a backup it has `backupNodeIds`.
 */
import { createHash } from "node:crypto"
import type { AmqpDefinition } from "@effectmq/schemas/metadata/AmqpDefinition"
import { metadataEventCodec } from "@effectmq/schemas/metadata/MetadataCodec"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { stableJson } from "@effectmq/schemas/json/StableJson"
import * as Result from "effect/Result"
import { apply, withAmqpDefinitions } from "../image/apply.js"
import { type ChainPoint, hashOfHex, hashToHex } from "./EntryChain.js"
import { emptyImage, type Image } from "../image/Image.js"
import { imageEvents } from "../image/imageToEvents.js"

export const snapshotVersion = 1

/** The Raft log of a stopped node, all of whose entries are in the image, committed or not. `term` is the node's own. */
export interface LogOrigin {
  readonly nodeId: number
  readonly term: number
  readonly lastTerm: number
  readonly lastIndex: number
}

/** What a snapshot is of. */
export interface SnapshotContent {
  readonly image: Image
  readonly point: ChainPoint
  readonly origin?: LogOrigin
  /** The nodes and processes whose data was captured together with this image. */
  readonly backupNodeIds?: ReadonlyArray<number>
}

/** Events written or read between two pauses. */
const eventsPerSlice = 256
/** A slice of large events ends at this length. */
const sliceLengthMax = 256 * 1024

/**
 * Writes a snapshot as chunks of at most `bytesMax`. Gives undefined where whoever asks for more may pause.
 */
export function* writeSnapshot(content: SnapshotContent, bytesMax: number): Generator<Uint8Array | undefined> {
  const digest = createHash("sha256")
  let parts: Array<Buffer> = []
  let bytes = 0
  let text = ""
  const flush = (): void => {
    const part = Buffer.from(text, "utf8")
    text = ""
    digest.update(part)
    parts.push(part)
    bytes += part.length
  }
  function* full(): Generator<Uint8Array> {
    flush()
    if (bytes < bytesMax) return
    const gathered = Buffer.concat(parts, bytes)
    let from = 0
    for (; gathered.length - from >= bytesMax; from += bytesMax) yield gathered.subarray(from, from + bytesMax)
    parts = [gathered.subarray(from)]
    bytes = gathered.length - from
  }

  const { index, hash } = content.point
  const sequence = content.image.version
  const header = { _tag: "MetadataSnapshot", _version: snapshotVersion, chain: hashToHex(hash), index, sequence }
  const { backupNodeIds, origin } = content
  text = `${stableJson({ ...header, ...(origin && { origin: { ...origin } }), ...(backupNodeIds && { backupNodeIds }) })}\n`
  let lines = 0
  for (const event of imageEvents(content.image)) {
    text += `${metadataEventCodec.encode(event)}\n`
    if (++lines % eventsPerSlice === 0 || text.length >= sliceLengthMax) {
      yield* full()
      yield undefined
    }
  }
  flush()
  text = `${endLine(lines, digest.copy().digest("hex"))}\n`
  yield* full()
  if (bytes > 0) yield Buffer.concat(parts, bytes)
}

interface Header extends Omit<SnapshotContent, "image"> {
  readonly sequence: number
}

/** Reads a snapshot chunk by chunk. Once `problem` is set it reads no more. */
export class SnapshotReader {
  private header: Header | undefined
  private image = emptyImage
  /** Consecutive AMQP definitions of one tenant that are not in the image yet. There may be a million, so they are added in runs. */
  private run: { readonly tenant: string; readonly definitions: Array<AmqpDefinition> } | undefined
  private lines = 0
  private ended = false
  /** Read since the last pause. */
  private slice = { lines: 0, bytes: 0 }
  /** The beginning of a line that is not whole yet: put together once, when it is, however many chunks it takes. */
  private rest: Array<Uint8Array> = []
  private readonly digest = createHash("sha256")
  private problemFound: string | undefined

  get problem(): string | undefined {
    return this.problemFound
  }

  /** Pauses now and then. */
  *read(chunk: Uint8Array): Generator<undefined> {
    const bytes = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength)
    const wholeEnd = bytes.lastIndexOf(10) + 1
    const restEnd = this.rest.length === 0 ? 0 : bytes.indexOf(10) + 1
    if (restEnd > 0) yield* this.readLines(Buffer.concat([...this.rest.splice(0), bytes.subarray(0, restEnd)]))
    yield* this.readLines(bytes.subarray(restEnd, wholeEnd))
    if (this.problemFound === undefined && wholeEnd < bytes.length) this.rest.push(Buffer.from(bytes.subarray(wholeEnd)))
  }

  /** Reads whole lines. The digest gets many of them at once, because a call costs more than hashing a line does. */
  private *readLines(bytes: Buffer): Generator<undefined> {
    let digestedEnd = 0
    const digestUpTo = (end: number): void => {
      if (!this.ended) this.digest.update(bytes.subarray(digestedEnd, end))
      digestedEnd = end
    }
    for (let from = 0; from < bytes.length && this.problemFound === undefined;) {
      const to = bytes.indexOf(10, from)
      const line = bytes.toString("utf8", from, to)
      if (this.ended) this.problemFound = "it has trailing data"
      else if (this.header === undefined) this.first(line)
      else if (!line.startsWith(endPrefix)) this.event(line, this.header.sequence)
      else {
        digestUpTo(from)
        this.last(line)
      }
      this.slice.bytes += to + 1 - from
      from = to + 1
      if (++this.slice.lines < eventsPerSlice && this.slice.bytes < sliceLengthMax) continue
      this.slice = { lines: 0, bytes: 0 }
      digestUpTo(from)
      yield undefined
    }
    digestUpTo(bytes.length)
  }

  /** After the last chunk: what it held, or in words why it cannot be used. */
  end(): Result.Result<SnapshotContent, string> {
    if (this.problemFound !== undefined) return Result.fail(this.problemFound)
    if (this.header === undefined || !this.ended || this.rest.length > 0) return Result.fail("it ends too early")
    // A snapshot without events is that of the empty image, and its version is nowhere else.
    const { sequence, ...rest } = this.header
    return Result.succeed({ image: { ...this.image, version: sequence }, ...rest })
  }

  private first(line: string): void {
    const { _tag, _version, backupNodeIds, chain, index, origin, sequence } = fieldsOf(line)
    const hash = hashOfHex(String(chain))
    if (_tag !== "MetadataSnapshot") this.problemFound = "it is not a metadata snapshot"
    else if (_version !== snapshotVersion) {
      this.problemFound = `its format is ${String(_version)}, this release knows ${snapshotVersion}: upgrade this node`
    } else if (hash === undefined || !isPlace(index) || !isPlace(sequence)) this.problemFound = "its first line is damaged"
    else
      this.header = {
        point: { index, hash },
        sequence,
        ...(isOrigin(origin) && { origin }),
        ...(isIdList(backupNodeIds) && { backupNodeIds })
      }
  }

  private event(line: string, sequence: number): void {
    const decoded = metadataEventCodec.decode(line)
    if (Result.isFailure(decoded)) {
      this.problemFound = decoded.failure.message
      return
    }
    try {
      this.take(decoded.success, sequence)
      this.lines++
    } catch (defect) {
      this.problemFound = `event ${this.lines + 1} is invalid: ${String(defect)}`
    }
  }

  private take(event: MetadataEvent, sequence: number): void {
    if (event._tag !== "AmqpPut") {
      this.endRun()
      this.image = apply(this.image, event, sequence)
      return
    }
    if (this.run?.tenant !== event.tenant || this.run.definitions.length === eventsPerSlice) this.endRun()
    this.run ??= { tenant: event.tenant, definitions: [] }
    this.run.definitions.push(event.definition)
  }

  private endRun(): void {
    if (this.run !== undefined) this.image = withAmqpDefinitions(this.image, this.run.tenant, this.run.definitions)
    this.run = undefined
  }

  private last(line: string): void {
    this.endRun()
    const { lines } = fieldsOf(line)
    const ends = endLine(this.lines, this.digest.digest("hex"))
    if (lines !== this.lines) this.problemFound = `it holds ${this.lines} events and should hold ${String(lines)}`
    else if (line !== ends) this.problemFound = "it does not match its checksum"
    this.ended = true
  }
}

const endLine = (lines: number, sha256: string): string =>
  stableJson({ _tag: "SnapshotEnd", _version: snapshotVersion, lines, sha256 })

/** Stable JSON has its keys in order, so that the last line is known by how it begins. */
const endPrefix = '{"_tag":"SnapshotEnd"'

const fieldsOf = (line: string): Readonly<Record<string, unknown>> => {
  try {
    const parsed: unknown = JSON.parse(line)
    return typeof parsed === "object" && parsed !== null ? (parsed as Record<string, unknown>) : {}
  } catch {
    return {}
  }
}

const isPlace = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0

const isIdList = (value: unknown): value is ReadonlyArray<number> => Array.isArray(value) && value.every(isPlace)

const isOrigin = (value: unknown): value is LogOrigin =>
  ["nodeId", "term", "lastTerm", "lastIndex"].every((field) => isPlace((value as Record<string, unknown> | undefined)?.[field]))

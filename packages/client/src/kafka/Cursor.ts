/**
 * A member's progress in one partition, for as long as the partition is assigned to it.
 *
 * Acknowledgements are recorded for each chunk of records. A set of offsets would cost about a tenth of a whole delivery.
 */
import type { KafkaMessage } from "kafkajs"

/** KafkaJS gives offsets as text. Most chunks have no gaps, and then only their ends need parsing. */
const offsetsOf = (messages: ReadonlyArray<KafkaMessage>): Array<number> => {
  const first = Number(messages[0].offset)
  const isDense = Number(messages[messages.length - 1].offset) - first === messages.length - 1
  return messages.map(({ offset }, index) => (isDense ? first + index : Number(offset)))
}

/** Records that were handed out together. It does not hold their contents, because one record may stay unacknowledged for long. */
export class OpenChunk {
  private readonly isAcknowledged: Array<boolean>
  /** The index of the first record that is not acknowledged. */
  private firstOpen = 0

  constructor(
    readonly cursor: Cursor,
    readonly offsets: ReadonlyArray<number>
  ) {
    this.isAcknowledged = offsets.map(() => false)
  }

  get position(): number {
    return this.offsets[this.firstOpen]
  }

  /** False if the record was acknowledged before. */
  ack(index: number): boolean {
    const { cursor, isAcknowledged } = this
    if (isAcknowledged[index]) return false
    isAcknowledged[index] = true
    cursor.openCount--
    while (this.firstOpen < isAcknowledged.length && isAcknowledged[this.firstOpen]) this.firstOpen++
    if (this.firstOpen === isAcknowledged.length) cursor.chunks.delete(this)
    return true
  }
}

export class Cursor {
  /** The chunks that have unacknowledged records, in the order of their offsets. */
  readonly chunks = new Set<OpenChunk>()
  /** The number of records that are handed out and not acknowledged. */
  openCount = 0
  /** The offset after the last record that was fetched. */
  fetched = -1
  /** Like `fetched`, but since the last join, after which KafkaJS fetches from the committed offset again. */
  expected = -1
  /** The offset after the last record that was handed out. */
  private next = -1

  constructor(
    readonly partition: number,
    public committed = -1
  ) {}

  get position(): number {
    return this.chunks.values().next().value?.position ?? this.next
  }

  /** There must be at least one record. */
  handOut(messages: ReadonlyArray<KafkaMessage>): OpenChunk {
    const chunk = new OpenChunk(this, offsetsOf(messages))
    this.chunks.add(chunk)
    this.openCount += messages.length
    this.next = chunk.offsets[messages.length - 1] + 1
    return chunk
  }
}

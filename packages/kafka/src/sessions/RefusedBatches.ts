/**
 * The batches of idempotent producers that one connection has refused with an error after which the producer sends them again.
 *
 * A producer has up to five batches in flight. If the first is refused and the cause passes, the second must still be refused with a retriable
 * error. `OUT_OF_ORDER_SEQUENCE_NUMBER` makes librdkafka stop, or resend under a new epoch what may be stored already. Accepting the batch, as a
 * partition does for a producer that it does not know, makes librdkafka report the first one as delivered.
 *
 * An entry is used once, so a producer that really has skipped a batch is told so at its next attempt.
 *
 * No entry is evicted. A connection that has too many is closed, after which its producer sends all unanswered batches again in order.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { type BatchHeader, batchHeaderSizeBytes, batchLayout, readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import { ErrorCode } from "../codec/ErrorCode.js"

/** A batch of an idempotent producer. `topic` is the name or the id that the request uses. */
export interface NumberedBatch {
  readonly topic: string
  readonly partition: number
  readonly header: BatchHeader
}

/** Returns undefined for any other batch. The batch has not been validated yet. */
export const numberedBatch = (topic: string, partition: number, records: Buffer | null): NumberedBatch | undefined => {
  if (records === null || records.length < batchHeaderSizeBytes) return undefined
  return records.readInt8(batchLayout.producerId) < 0 ? undefined : { topic, partition, header: readBatchHeader(records) }
}

const retriableCodes: ReadonlySet<number> = new Set([
  ErrorCode.unknownTopicOrPartition,
  ErrorCode.unknownTopicId,
  ErrorCode.notLeaderOrFollower,
  ErrorCode.requestTimedOut,
  ErrorCode.notEnoughReplicas,
  ErrorCode.concurrentTransactions,
  ErrorCode.kafkaStorageError
])

/** What an entry counts in the memory budget. */
const entryBytes = 128

export const tooManyRefused =
  "disconnecting a producer that has refused batches for too many partitions: see kafka.requestElementsMax and limits.memoryBytesMax"

/** The connection. It needs one entry for each partition that it writes to. */
interface Owner {
  readonly elementsMax: number
  readonly budget: { readonly memory: { give(bytes: number): void } }
  endsAfterAnswer: boolean
  takeMemory(bytes: number): boolean
}

/** The checksum stands for the topic, whose name may be of any length here. */
const keyOf = ({ header, partition, topic }: NumberedBatch, sequence: number): string =>
  [crc32c(Buffer.from(topic)), partition, header.producerId, header.producerEpoch, sequence].join()

export class RefusedBatches {
  /** The key names the batch that follows the refused one. */
  private readonly errorCodesBySuccessor = new Map<string, number>()
  private chargedCount = 0

  constructor(private readonly owner: Owner) {}

  /** The error with which the batch directly before this one was refused, if it was. */
  errorBefore(batch: NumberedBatch): number | undefined {
    const codes = this.errorCodesBySuccessor
    return codes.size === 0 ? undefined : codes.get(keyOf(batch, batch.header.baseSequence))
  }

  answered(batch: NumberedBatch, errorCode: number): void {
    const codes = this.errorCodesBySuccessor
    const { baseSequence, lastOffsetDelta } = batch.header
    if (codes.size > 0) codes.delete(keyOf(batch, baseSequence))
    if (retriableCodes.has(errorCode)) codes.set(keyOf(batch, (baseSequence + lastOffsetDelta + 1) % 2 ** 31), errorCode)
    const { owner } = this
    const more = codes.size - this.chargedCount
    if (more < 0) owner.budget.memory.give(-more * entryBytes)
    if (more <= 0 || (codes.size <= owner.elementsMax && owner.takeMemory(more * entryBytes))) this.chargedCount = codes.size
    else owner.endsAfterAnswer = true
  }
}

/**
 * Counts the committed records of partitions. Their offsets do not tell that, because the markers of transactions, aborted records and the
 * gaps of compaction have offsets too.
 */
import type { TopicPartition } from "@effectmq/schemas/admin/Topics"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchBaseOffset, batchEndOffset, batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { CommittedReader } from "@effectmq/storage/shards/CommittedReader"
import { shardOf } from "@effectmq/topics/TopicReader"
import * as Effect from "effect/Effect"

const readBytesMax = 256 * 1024
/** Limits the work of one request. The partitions beyond these limits stay uncounted. */
const countedBytesMax = 256 * 1024 * 1024
const countingMsMax = 5000

/** Gives undefined if the count is unknown, because a transaction is open or the log begins or ends inside a batch with gaps. */
const countIn = (topic: Topic, { endOffset, partition, startOffset }: TopicPartition, pause: Effect.Effect<void>) =>
  Effect.gen(function* () {
    if (endOffset === startOffset) return 0
    const shard = yield* shardOf(topic, partition)
    if (shard === undefined) return undefined
    const reader = new CommittedReader(shard)
    let count = 0
    for (let offset = startOffset; offset < endOffset; yield* pause) {
      const { batches, nextOffset } = yield* reader.read(offset, { bytesMax: readBytesMax })
      if (nextOffset <= offset) return undefined
      for (const batch of batches) {
        const [base, end, records] = [batchBaseOffset(batch), batchEndOffset(batch), batchRecordCount(batch)]
        const inside = Math.max(0, Math.min(end, endOffset) - Math.max(base, offset))
        if (inside === end - base) count += records
        else if (inside === 0 || records === end - base) count += inside
        else return undefined
      }
      offset = nextOffset
    }
    return count
  })

export const countRecords = (topic: Topic, partitions: ReadonlyArray<TopicPartition>) =>
  Effect.gen(function* () {
    const counted = [...partitions]
    const pause = makePause("admin.count-records")
    let bytesLeft = countedBytesMax
    const countOne = (partition: TopicPartition, at: number) =>
      Effect.gen(function* () {
        if (partition.sizeBytes > bytesLeft) return
        bytesLeft -= partition.sizeBytes
        counted[at] = { ...partition, records: yield* Effect.orElseSucceed(countIn(topic, partition, pause), () => undefined) }
      })
    yield* Effect.forEach(partitions, countOne, { discard: true }).pipe(Effect.interruptible, Effect.timeoutOption(countingMsMax))
    return counted
  })

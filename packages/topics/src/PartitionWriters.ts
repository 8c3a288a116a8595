/**
 * Appends records to partitions, wherever they are: one batch for each partition and tick. The records of one call stay together.
 *
 * Invariant: the appends to a partition are stored in the order of their calls, also if the topic changes between them.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { openPartition } from "@effectmq/storage/TopicShard"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import { ShardWriter } from "./ShardWriter.js"
import { systemTime } from "@effectmq/queues/Time"
import { allLocal, topicPartitions } from "./TopicPartitions.js"
import type { LogRecord } from "./LogRecord.js"

/** `offset`: of the first record. */
export type Appended = (error: StorageError | undefined, offset: number) => void

interface Append {
  readonly topic: Topic
  readonly records: ReadonlyArray<LogRecord>
  readonly done: Appended
  /** Opens the partition for later appends, which use another writer. */
  openNext: (() => void) | undefined
}

/** The appends that wait while the partition opens, then its writer. */
type Slot = Array<Append> | ShardWriter<Append>

const encode = (builder: RecordBatchBuilder, { records }: Append): void => {
  for (const { headers, key, timestampMs, value } of records) builder.append(timestampMs, key, value, headers)
}

const keyOf = ({ topicId }: Topic, partition: number): number => topicId * 2 ** 20 + partition

export class PartitionWriters {
  /** A topic that changes is another object, and is opened anew. */
  private readonly slotsByTopic = new WeakMap<Topic, Array<Slot | undefined>>()
  /** The newest append to each partition, until it has finished. */
  private readonly newestByPartition = new Map<number, Append>()

  constructor(
    private readonly openShard: (topic: Topic, partition: number) => Effect.Effect<Shard, StorageError>,
    private readonly run: (effect: Effect.Effect<void>) => void
  ) {}

  /** There must be at least one record. */
  append(given: Topic, partition: number, records: ReadonlyArray<LogRecord>, done: Appended): void {
    const key = keyOf(given, partition)
    const previous = this.newestByPartition.get(key)
    // A caller may still have an earlier version of the topic, whose writer would overtake the unfinished appends.
    const topic = previous !== undefined && this.slotsByTopic.get(given)?.[partition] !== undefined ? previous.topic : given
    const slots = this.slotsByTopic.get(topic) ?? []
    const slot = slots[partition]
    const append: Append = { topic, records, done, openNext: undefined }
    this.newestByPartition.set(key, append)
    if (slot instanceof ShardWriter) slot.append(append)
    else if (slot !== undefined) slot.push(append)
    else {
      const waiting = [append]
      slots[partition] = waiting
      this.slotsByTopic.set(topic, slots)
      // The former writer may be repeating its appends, as it does while the partition moves.
      if (previous === undefined) this.open(topic, partition, slots, waiting)
      else previous.openNext = () => this.open(topic, partition, slots, waiting)
    }
  }

  appendOne(topic: Topic, partition: number, record: LogRecord): Effect.Effect<void, StorageError> {
    return Effect.async((resume) =>
      this.append(topic, partition, [record], (error) => resume(error === undefined ? Effect.void : Effect.fail(error)))
    )
  }

  private open(topic: Topic, partition: number, slots: Array<Slot | undefined>, waiting: Array<Append>): void {
    const key = keyOf(topic, partition)
    const finish = (appends: ReadonlyArray<Append>, baseOffset: number, error: StorageError | undefined) => {
      if (error !== undefined && !Array.isArray(slots[partition])) slots[partition] = undefined
      let offset = baseOffset
      for (const append of appends) {
        if (this.newestByPartition.get(key) === append) this.newestByPartition.delete(key)
        append.done(error, offset)
        append.openNext?.()
        offset += append.records.length
      }
    }
    this.run(
      Effect.match(this.openShard(topic, partition), {
        onFailure: (error) => {
          slots[partition] = undefined
          finish(waiting, -1, error)
        },
        onSuccess: (shard) => {
          const writer = new ShardWriter(shard, systemTime, encode, finish)
          slots[partition] = writer
          for (const append of waiting) writer.append(append)
        }
      })
    )
  }
}

export const makePartitionWriters = Effect.gen(function* () {
  const engines = yield* ShardEngines
  const partitions = yield* topicPartitions
  const isLocal = partitions === allLocal || (yield* ClusterContext).isStandalone
  const open = (topic: Topic, partition: number) =>
    isLocal ? openPartition(engines, topic, partition) : Effect.sync(() => partitions.appender(topic, partition))
  return new PartitionWriters(open, yield* FiberSet.makeRuntime<never>())
})

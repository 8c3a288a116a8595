/**
 * Appends records to partitions, wherever they are: one batch for each partition and tick. The records of one call stay together.
 *
 * Invariant: the appends to a partition are stored in the order of their calls, also if the topic changes or an append is refused
 * between them. So only one writer of a partition has appends under way.
 */
import type { SourceId } from "@effectmq/eventsource/deduplication/SourceId"
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { compressionOf } from "@effectmq/storage/topics/TopicCompression"
import { openPartition } from "@effectmq/storage/topics/TopicShard"
import { withinReserve } from "@effectmq/storage/shards/withinReserve"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import { latestOf } from "./latestOf.js"
import { ShardWriter } from "./ShardWriter.js"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { byTopicId, LargeWeakMap } from "@effectmq/runtime/collections/LargeWeakMap"
import { allLocal, topicPartitions } from "./TopicPartitions.js"
import type { LogRecord } from "./LogRecord.js"

/** `offset`: of the first record. */
export type Appended = (error: StorageError | undefined, offset: number) => void

interface Append {
  readonly records: ReadonlyArray<LogRecord>
  readonly done: Appended
  readonly sourceId: SourceId | undefined
  /** Whether a sender waits for the outcome. */
  readonly isAwaited: boolean
}

/** The appends to a partition that use one version of its topic. */
interface Lane {
  /** The appends that wait while the partition opens, then its writer. */
  target: Array<Append> | ShardWriter<Append>
  /** Whether the last append that the writer got has a source id. */
  isSourced: boolean
  /** A count, because a refusal may come before the answers to earlier appends. */
  unansweredCount: number
  /** The unanswered appends whose senders wait for the outcome. */
  awaitedCount: number
  /** An append has failed, so the partition is opened anew once all appends are answered. */
  hasFailed: boolean
  /** Opens the partition for the lane that waits behind this one. */
  openNext: (() => void) | undefined
}

const encode = (builder: RecordBatchBuilder, { records }: Append): void => {
  for (const { headers, key, timestampMs, value } of records) builder.append(timestampMs, key, value, headers)
}

/** A batch has source ids for all its records or for none, because the callers of the others need their offsets. */
const write = (lane: Lane, writer: ShardWriter<Append>, append: Append): void => {
  const isSourced = append.sourceId !== undefined
  if (isSourced !== lane.isSourced) writer.flush()
  lane.isSourced = isSourced
  writer.append(append)
}

const keyOf = ({ topicId }: Topic, partition: number): number => topicId * 2 ** 20 + partition

export class PartitionWriters {
  /** A topic that changes is another object, and is opened anew. */
  private readonly lanesByTopic = new LargeWeakMap<Topic, Array<Lane | undefined>>(byTopicId)
  /** The newest lane of each partition that has unanswered appends. */
  private readonly busyByPartition = new Map<number, Lane>()

  constructor(
    /** `isUnawaited` tells whether the shard's appends can wait without delaying the answer to any sender. */
    private readonly openShard: (
      topic: Topic,
      partition: number,
      isUnawaited: () => boolean
    ) => Effect.Effect<Shard, StorageError>,
    private readonly run: (effect: Effect.Effect<void>) => void
  ) {}

  /** There must be at least one record, and exactly one with `sourceId`. Such a record is stored once, and its offset is not reported. */
  append(topic: Topic, partition: number, records: ReadonlyArray<LogRecord>, done: Appended, sourceId?: SourceId): void {
    this.add(topic, partition, { records, done, sourceId, isAwaited: true })
  }

  /** For a sender that expects no answer, and so would not repeat the records. They wait longer for a slow owner of the partition. */
  appendUnawaited(topic: Topic, partition: number, records: ReadonlyArray<LogRecord>, done: Appended): void {
    this.add(topic, partition, { records, done, sourceId: undefined, isAwaited: false })
  }

  appendOne(topic: Topic, partition: number, record: LogRecord, sourceId?: SourceId): Effect.Effect<void, StorageError> {
    return awaitCallback((resume) =>
      this.append(topic, partition, [record], (error) => resume(error === undefined ? Effect.void : Effect.fail(error)), sourceId)
    )
  }

  private add(topic: Topic, partition: number, append: Append): void {
    const awaitedCount = append.isAwaited ? 1 : 0
    const key = keyOf(topic, partition)
    const busy = this.busyByPartition.get(key)
    const lanes = this.lanesByTopic.get(topic) ?? []
    const known = lanes[partition]
    if (known !== undefined) {
      // A caller may still have an earlier version of the topic, whose lane would overtake the unanswered appends.
      const lane = busy ?? known
      if (lane.unansweredCount++ === 0) this.busyByPartition.set(key, lane)
      lane.awaitedCount += awaitedCount
      if (lane.target instanceof ShardWriter) write(lane, lane.target, append)
      else lane.target.push(append)
      return
    }
    const waiting = [append]
    const lane: Lane = {
      target: waiting,
      isSourced: false,
      unansweredCount: 1,
      awaitedCount,
      hasFailed: false,
      openNext: undefined
    }
    lanes[partition] = lane
    this.lanesByTopic.set(topic, lanes)
    this.busyByPartition.set(key, lane)
    // The former writer may be repeating its appends, as it does while the partition moves.
    if (busy === undefined) this.open(topic, partition, lane, waiting)
    else busy.openNext = () => this.open(topic, partition, lane, waiting)
  }

  private open(topic: Topic, partition: number, lane: Lane, waiting: Array<Append>): void {
    const key = keyOf(topic, partition)
    const lanes = this.lanesByTopic.get(topic) ?? []
    const finish = (appends: ReadonlyArray<Append>, baseOffset: number, error: StorageError | undefined) => {
      lane.hasFailed ||= error !== undefined
      lane.unansweredCount -= appends.length
      let openNext: Lane["openNext"]
      if (lane.unansweredCount === 0) {
        if (lane.hasFailed) lanes[partition] = undefined
        if (this.busyByPartition.get(key) === lane) this.busyByPartition.delete(key)
        openNext = lane.openNext
        lane.openNext = undefined
      }
      let offset = baseOffset
      for (const { done, isAwaited, records } of appends) {
        if (isAwaited) lane.awaitedCount--
        done(error, offset)
        offset += records.length
      }
      openNext?.()
    }
    // The newest lane waits behind this one if the topic has changed.
    const isUnawaited = () => lane.awaitedCount === 0 && this.busyByPartition.get(key)?.awaitedCount === 0
    // The writer keeps these closures alive, and with them `waiting`. So that array is emptied.
    this.run(
      Effect.match(this.openShard(topic, partition, isUnawaited), {
        onFailure: (error) => finish(waiting, -1, error),
        onSuccess: (shard) => {
          const writer = new ShardWriter(
            withinReserve(shard),
            systemTime,
            encode,
            finish,
            undefined,
            undefined,
            ({ sourceId }) => sourceId
          )
          writer.compression = () => compressionOf(topic)
          lane.target = writer
          for (const append of waiting.splice(0)) write(lane, writer, append)
        }
      })
    )
  }
}

export const makePartitionWriters = Effect.gen(function* () {
  const engines = yield* ShardEngines
  const partitions = yield* topicPartitions
  const isLocal = partitions === allLocal || (yield* ClusterContext).isStandalone
  const open = (topic: Topic, partition: number, isUnawaited: () => boolean) =>
    isLocal
      ? Effect.flatMap(latestOf(topic), (latest) =>
          Effect.flatMap(
            openPartition(engines, latest, partition),
            (shard) => partitions.deduplicate?.(latest, partition, shard) ?? Effect.succeed(shard)
          )
        )
      : Effect.sync(() =>
          partitions.appender(topic, partition, undefined, () => isUnawaited() && !partitions.isOffline(topic, partition))
        )
  return new PartitionWriters(open, yield* FiberSet.makeRuntime<never>())
})

/**
 * Passes batches with acks=0 on to the leader of their partition. Their producer reads no error, so it keeps sending to the former leader
 * until it next refreshes its metadata.
 *
 * Invariant: while a partition has batches under way, its later ones must be forwarded too, even by its leader, or they would overtake.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { finishBeforeStop } from "@effectmq/network/clients/finishBeforeStop"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchRecordCount, setPartitionLeaderEpoch, validateBatch } from "@effectmq/schemas/record/RecordBatch"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { allLocal, topicPartitions } from "@effectmq/topics/TopicPartitions"
import * as Effect from "effect/Effect"
import { noEpoch } from "../topics/leaderEpochs.js"

type Appender = Pick<Shard, "append" | "isCongested">

interface Lane {
  readonly appender: Appender
  pendingCount: number
  /** The number of batches that were ever given to the appender. It stores them in order. */
  givenCount: number
}

type Place = Pick<Topic, "topicId"> & { readonly index: number }

/** Each new appender is another producer in its partition, so idle ones are kept, up to this number. */
const idleLanesMax = 10_000
/** Each appender slows its own producers long before all of them together reach this. */
const pendingBytesMax = 128 * 1024 * 1024

/** A connection that has rested is read again within this time. */
const resumeMs = 25

const damaged = definiteError({ reason: "malformed", message: "the batch has an invalid checksum" })

const keyOf = ({ topicId }: Pick<Topic, "topicId">, index: number): string => `${topicId}/${index}`

export class BatchForwarder {
  pendingCount = 0
  private pendingBytes = 0
  private readonly lanesByKey = new Map<string, Lane>()

  constructor(
    private readonly appenderOf: (topic: Topic, index: number) => Appender,
    /** False while the partition cannot get a leader. Its batches are then refused. */
    readonly reaches: (topic: Topic, index: number) => boolean
  ) {}

  isCongested(topic: Pick<Topic, "topicId">, index: number): boolean {
    return this.pendingBytes > pendingBytesMax || this.lanesByKey.get(keyOf(topic, index))?.appender.isCongested?.() === true
  }

  isForwarding(topic: Topic, index: number): boolean {
    return this.pendingCount > 0 && (this.lanesByKey.get(keyOf(topic, index))?.pendingCount ?? 0) > 0
  }

  /** The batch must have passed the admission, and must have no producer id. It is copied. */
  forward(topic: Topic, index: number, given: Buffer, done: AppendCallback): void {
    // The appender gives the batch a new checksum, which would hide damage.
    if (validateBatch(given, 0, given.length, "stored") !== undefined) return done(damaged, -1)
    // All its records were delayed or diverted.
    if (batchRecordCount(given) === 0) return done(undefined, -1)
    const [batch, key] = [Buffer.from(given), keyOf(topic, index)]
    setPartitionLeaderEpoch(batch, noEpoch)
    const lane = this.lanesByKey.get(key) ?? { appender: this.appenderOf(topic, index), pendingCount: 0, givenCount: 0 }
    this.lanesByKey.set(key, lane)
    const sizeBytes = batch.length
    const count = (change: 1 | -1): void => {
      lane.pendingCount += change
      this.pendingCount += change
      this.pendingBytes += change * sizeBytes
    }
    count(1)
    lane.givenCount++
    lane.appender.append(batch, (error, baseOffset) => {
      count(-1)
      if (this.lanesByKey.size > idleLanesMax + 2 * this.pendingCount) this.forgetIdle()
      done(error, baseOffset)
    })
  }

  /** Ends when the batches that this node has received for the partitions are stored, including those that it has not read yet. */
  finish(places: ReadonlyArray<Place>): Effect.Effect<void> {
    return Effect.forEach(places, (place) => this.finishLane(place), { concurrency: "unbounded", discard: true })
  }

  private finishLane(place: Place): Effect.Effect<void> {
    const lane = this.lanesByKey.get(keyOf(place, place.index))
    if (lane === undefined) return Effect.void
    return Effect.gen({ self: this }, function* () {
      // While the lane is congested, its producers' connections are not read, so more batches can wait in their sockets.
      for (let mayHaveUnread = true; mayHaveUnread;) {
        mayHaveUnread = this.isCongested(place, place.index)
        yield* Effect.sleep(resumeMs)
        const { givenCount } = lane
        while (lane.givenCount - lane.pendingCount < givenCount) {
          mayHaveUnread ||= this.isCongested(place, place.index)
          yield* Effect.sleep(resumeMs)
        }
      }
    })
  }

  private forgetIdle(): void {
    for (const [key, { pendingCount }] of this.lanesByKey) if (pendingCount === 0) this.lanesByKey.delete(key)
  }
}

/** A node without a cluster has no forwarder. */
export const makeBatchForwarder = Effect.gen(function* () {
  const partitions = yield* topicPartitions
  if (partitions === allLocal || (yield* ClusterContext).isStandalone) return undefined
  const reaches = (topic: Topic, index: number): boolean => !partitions.isOffline(topic, index)
  // Waiting batches hold their connection back, so they wait longer only for a partition that can get a leader.
  const appenderOf = (topic: Topic, index: number) => partitions.appender(topic, index, undefined, () => reaches(topic, index))
  const forwarder = new BatchForwarder(appenderOf, reaches)
  yield* finishBeforeStop(() => forwarder.pendingCount, "Kafka batches with acks=0 may be lost, because the node stops")
  return forwarder
})

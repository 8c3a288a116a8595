/**
 * Keeps the offsets of the followed partitions of one shard group current, during one epoch. One call at a time asks the owner about the
 * partitions that have new records, so the traffic does not depend on the number of consumers or of quiet partitions.
 */
import * as Latch from "effect/Latch"
import type { ReplicaView } from "@effectmq/cluster/ShardGroups"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { type WantedPartition, type WatermarksAnswer, watermarksPerCallMax } from "@effectmq/schemas/rpc/WatermarkRpcs"
import { forEachInSteps, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import * as Iterable from "effect/Iterable"
import { FollowedPartition } from "../../topics/FollowedPartition.js"

export interface FollowedGroupHost {
  readonly replica: ReplicaView
  /** Returns null if the owner refuses or does not answer. */
  askOwner(partitions: ReadonlyArray<WantedPartition>): Effect.Effect<WatermarksAnswer>
  /** Whether the metadata still have the partition with this engine and leader epoch. */
  isCurrent(partition: FollowedPartition): boolean
}

/** A replica lags if it takes longer than this to reach the owner's applied index. */
export const lagMsMax = 2_000
const callPauseMs = 20
const sweepMs = 1_000
/** Each sweep also asks about this many partitions in turn, because offsets can change without new records. */
const askedPerSweep = 16
const unusedMsMax = 60_000
/** A partition stays closed for this time after it has sent a consumer back, so that its other consumers find it closed too. */
const closedMs = 1_000
const topicsPerConnectionMax = 4096

export class FollowedGroup {
  private readonly partitionsByKey = new Map<string, FollowedPartition>()
  private readonly due = new Set<FollowedPartition>()
  private readonly hasDue = Latch.makeUnsafe()
  /** The latch resumes its fiber inside the first `request`. The other partitions of that fetch must get into the same call. */
  private readonly untilDue = Effect.andThen(this.hasDue.await, Effect.yieldNow)
  private target = { appliedIndex: 0, atMs: 0 }
  private sweepCount = 0
  private callCount = 0
  /** For each connection and topic id, the number of the first call after its first fetch. */
  private readonly firstCalls = new WeakMap<object, Map<number, number>>()

  constructor(private readonly host: FollowedGroupHost) {}

  get isEmpty(): boolean {
    return this.partitionsByKey.size === 0
  }

  partitionOf(topic: Topic, index: number, leaderEpoch: number): FollowedPartition {
    const key = `${topic.topicId}/${index}`
    const nowMs = performance.now()
    const known = this.partitionsByKey.get(key)
    const isSame = known?.leaderEpoch === leaderEpoch && known.topic.engine === topic.engine
    if (isSame && nowMs - (known.sentBackAtMs ?? nowMs) < closedMs) {
      known.usedAtMs = nowMs
      return known
    }
    known?.close()
    const partition = new FollowedPartition(topic, index, leaderEpoch, this.host.replica, this.request)
    this.partitionsByKey.set(key, partition)
    return partition
  }

  /**
   * Whether the connection must wait for an answer of the owner that is newer than its first fetch of the topic. Without that, a node that has
   * missed a deletion would give the old records to a consumer of the next topic of that name. Beyond the limit, topics share one entry.
   */
  mustWait(partition: FollowedPartition, connection: object): boolean {
    const byTopic = this.firstCalls.get(connection) ?? new Map<number, number>()
    const { topicId } = partition.topic
    const key = byTopic.size < topicsPerConnectionMax || byTopic.has(topicId) ? topicId : -1
    if (!byTopic.has(key)) this.firstCalls.set(connection, byTopic.set(key, this.callCount + 1))
    if (partition.isClosed || partition.callNumber >= (byTopic.get(key) as number)) return false
    this.request(partition)
    return true
  }

  /** Makes the calls that become due within a second, and then sweeps the partitions. */
  readonly round: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const untilMs = performance.now() + sweepMs
    for (let leftMs = sweepMs; leftMs > 0; leftMs = untilMs - performance.now()) {
      this.hasDue.closeUnsafe()
      yield* this.due.size > 0 ? this.call : Effect.timeoutOption(this.untilDue, Math.ceil(leftMs))
    }
    const open: Array<FollowedPartition> = []
    yield* visitInSteps("kafka.followed-group", this.partitionsByKey, ([key, partition]) => {
      const isWatched = partition.watchers.size > 0 && !partition.isClosed
      if (!this.host.isCurrent(partition) || (!isWatched && performance.now() - partition.usedAtMs > unusedMsMax)) {
        partition.close()
        if (this.partitionsByKey.get(key) === partition) this.partitionsByKey.delete(key)
      } else if (!partition.isClosed) open.push(partition)
      if (isWatched && partition.offsets.stableOffset < partition.offsets.endOffset) this.request(partition)
    })
    const first = askedPerSweep * this.sweepCount++
    for (let at = 0; at < Math.min(askedPerSweep, open.length); at++) this.request(open[(first + at) % open.length])
  })

  private readonly request = (partition: FollowedPartition): void => {
    this.due.add(partition)
    this.hasDue.openUnsafe()
  }

  private readonly call: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const { due, host } = this
    const taken = Array.from(Iterable.take(due, watermarksPerCallMax))
    for (const partition of taken) due.delete(partition)
    const asked = taken.filter(({ isClosed }) => !isClosed)
    if (asked.length === 0) return
    // A shard that is not opened in time has no copy, which closes its partition.
    const unopened = asked.filter(({ source }) => source === undefined)
    const open = ({ id, topic }: FollowedPartition) => Effect.ignore(host.replica.open(topic.engine, id))
    if (unopened.length > 0) yield* Effect.timeoutOption(forEachInSteps("kafka.followed-group", unopened, open), lagMsMax)
    const callNumber = ++this.callCount
    const answer = yield* host.askOwner(
      asked.map(({ index, leaderEpoch, topic }) => [topic.tenant, topic.topicId, index, leaderEpoch])
    )
    if (answer !== null && this.keepsUpWith(answer.appliedIndex))
      for (const [at, partition] of asked.entries()) partition.take(answer.partitions[at] ?? null, callNumber)
    else yield* visitInSteps("kafka.followed-group", this.partitionsByKey.values(), (partition) => partition.close())
    if (taken.length < watermarksPerCallMax) yield* Effect.sleep(callPauseMs)
  })

  private keepsUpWith(appliedIndex: number): boolean {
    const nowMs = performance.now()
    if (this.host.replica.appliedIndex() >= this.target.appliedIndex) this.target = { appliedIndex, atMs: nowMs }
    return nowMs - this.target.atMs < lagMsMax
  }
}

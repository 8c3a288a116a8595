/**
 * A partition that consumers read from this node's replica, while another node leads it.
 *
 * Invariants
 * - Records are served only from the shard whose incarnation the leader has named, so never from another topic of the same name.
 * - Records are served only below offsets that the leader has reported. A consumer that returns to the leader is never out of range there.
 */
import type { ReplicaView } from "@effectmq/cluster/ShardGroups"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Watermarks } from "@effectmq/schemas/rpc/WatermarkRpcs"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { CommittedReader } from "@effectmq/storage/shards/CommittedReader"
import type { Shard } from "@effectmq/storage/Shard"

export const unknownOffsets = { startOffset: -1, endOffset: -1, stableOffset: -1 }

export const shardIdOf = ({ name, tenant }: Topic, partition: number): ShardId => ({ tenant, topic: name, partition })

export class FollowedPartition {
  readonly id: ShardId
  readonly watchers = new Set<{ changed(): void }>()
  /** The offsets that the leader has last reported. */
  offsets = unknownOffsets
  /** It is undefined until the leader has answered, and again once the partition is closed. */
  source: { readonly shard: Shard; readonly committed: CommittedReader } | undefined = undefined
  /** The number of the call that has brought the offsets. */
  callNumber = 0
  usedAtMs = performance.now()
  /** A closed partition sends its consumers back to the leader. */
  isClosed = false
  /** When the first consumer was sent back to the leader. */
  sentBackAtMs: number | undefined = undefined
  private incarnation = ""
  private stopListening: (() => void) | undefined = undefined

  constructor(
    readonly topic: Topic,
    readonly index: number,
    readonly leaderEpoch: number,
    private readonly replica: ReplicaView,
    private readonly requestOffsets: (partition: FollowedPartition) => void
  ) {
    this.id = shardIdOf(topic, index)
  }

  /** Whether the replica still has the shard that the leader has named. */
  get isIntact(): boolean {
    const copy = this.replica.copyOf(this.topic.engine, this.id)
    return copy?.incarnation === this.incarnation && copy.shard === this.source?.shard
  }

  take(watermarks: Watermarks | null, callNumber: number): void {
    const copy = this.replica.copyOf(this.topic.engine, this.id)
    if (this.isClosed || watermarks === null || copy === undefined) return this.close()
    const [incarnation, startOffset, endOffset, stableOffset] = watermarks
    const { shard } = copy
    this.incarnation = incarnation
    this.source ??= { shard, committed: new CommittedReader(shard) }
    if (!this.isIntact) return this.close()
    this.stopListening ??= shard.onCommitted(() => this.advanced(shard))
    this.callNumber = callNumber
    this.offsets = { startOffset, endOffset, stableOffset }
    this.advanced(shard)
  }

  close(): void {
    if (this.isClosed) return
    this.isClosed = true
    this.source = undefined
    this.stopListening?.()
    this.stopListening = undefined
    this.notify()
  }

  /** A follower can apply an entry before its leader does, so it asks until the leader has reported all local records. */
  private advanced(shard: Shard): void {
    if (shard.committedOffset() > this.offsets.endOffset) this.requestOffsets(this)
    this.notify()
  }

  private notify(): void {
    for (const watcher of this.watchers) watcher.changed()
  }
}

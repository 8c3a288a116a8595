/**
 * A partition that is open: its shard, its producers, and who waits for its next records.
 */
import { type Confirmed, type Ownership, soleOwnership } from "@effectmq/cluster/ownership/Ownership"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchIsTransactional, setPartitionLeaderEpoch } from "@effectmq/schemas/record/RecordBatch"
import type { TransactionMarker } from "@effectmq/schemas/record/TransactionMarker"
import { CommittedReader } from "@effectmq/storage/shards/CommittedReader"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { LazySet } from "../LazyCollections.js"
import type { PartitionGroup } from "./PartitionGroup.js"
import type { ProducerTable } from "../producers/ProducerTable.js"

/** Told when there is more to read, or nothing any more. */
export interface PartitionWatcher {
  changed(partition: Partition): void
}

const closed = definiteError({ reason: "not-owner", message: "the partition has left this node" })

export class Partition {
  private readonly watchers = new LazySet<PartitionWatcher>()
  private stopListening: (() => void) | undefined = undefined
  private reader: CommittedReader | undefined = undefined
  /** The topic was deleted, or the partition has left this node. */
  isClosed = false
  /** It is closed when its shard group has a new epoch. */
  leaderEpoch = 0
  /** The ownership of its shard group. */
  ownership: Ownership = soleOwnership
  /** The activation of its shard group. */
  group: PartitionGroup | undefined = undefined
  /** It is in a store that all nodes use. */
  isShared = false

  constructor(
    /** As the metadata has it now. */
    public topic: Topic,
    readonly index: number,
    readonly shard: Shard,
    readonly producers: ProducerTable,
    /** The leader epoch that new batches get. */
    public batchEpoch = -1
  ) {}

  /** The last stable offset: every transaction before it has ended. */
  stableOffset(): number {
    const { producers, shard } = this
    return Math.max(shard.startOffset(), Math.min(producers.firstUnstableOffset, shard.committedOffset()))
  }

  /** For what lies before the index of transactions. */
  get committed(): CommittedReader {
    this.reader ??= new CommittedReader(this.shard)
    return this.reader
  }

  appendMarker(marker: TransactionMarker, done: AppendCallback): void {
    this.producers.appendMarker(marker, this.batchEpoch, (error, offset) => {
      if (error === undefined) this.tell()
      done(error, offset)
    })
  }

  /** See `ProducerTable.appendCopy`. The other cluster's leader epoch is replaced, because a client would wait for this one to reach it. */
  appendCopy(batch: Uint8Array, done: AppendCallback): number {
    const isTransactional = batchIsTransactional(batch)
    setPartitionLeaderEpoch(batch, this.batchEpoch)
    return this.producers.appendCopy(batch, (error, offset) => {
      if (isTransactional) this.tell()
      done(error, offset)
    })
  }

  /** Calls `done` with an error if another node may lead the partition by now, and may have stored more records. */
  confirmLeader(done: Confirmed): void {
    const confirmed: Confirmed = (error) => done(error ?? (this.isClosed ? closed : undefined))
    if (this.isShared) this.ownership.confirmByMetadata(confirmed)
    else this.ownership.confirm(confirmed)
  }

  watch(watcher: PartitionWatcher): void {
    this.watchers.add(watcher)
    this.stopListening ??= this.shard.onCommitted(() => this.tell())
  }

  unwatch(watcher: PartitionWatcher): void {
    this.watchers.delete(watcher)
    if (this.watchers.size > 0) return
    this.stopListening?.()
    this.stopListening = undefined
  }

  close(): void {
    this.isClosed = true
    this.tell()
  }

  private tell(): void {
    for (const watcher of this.watchers) watcher.changed(this)
  }
}

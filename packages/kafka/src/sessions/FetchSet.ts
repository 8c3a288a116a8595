/**
 * The partitions that a client reads by its fetches, and which of them may have something for it. A fetch looks at those only, so that
 * ten thousand quiet partitions cost nothing.
 *
 * A client without a session names all its partitions in each request. Its connection keeps the set too, so that they stay open and watched.
 *
 * Invariant: a partition that holds records from its `offset` on is in `ready`.
 */
import type { MemoryAccount } from "@effectmq/network/budgets/AccountPool"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { Shard } from "@effectmq/storage/Shard"
import { elementBytes, limits } from "../limits.js"
import type { FollowedPartition } from "../topics/FollowedPartition.js"
import type { Partition, PartitionWatcher } from "../topics/Partition.js"

/** No topic has a name of more than 249 characters, and a longer one must not be copied for each partition. */
const keyOf = (topic: string, topicId: string, index: number): string =>
  `${index}/${topic === "" ? topicId : topic.slice(0, 250)}`

export class FetchEntry implements PartitionWatcher {
  offset = 0
  bytesMax = 0
  /** As the client knows it; -1 unknown. */
  leaderEpoch = -1
  /** undefined until it was opened. */
  partition: Partition | undefined = undefined
  /** It is set instead of `partition` while this node serves the entry as a follower. */
  followed: FollowedPartition | undefined = undefined
  /** What the client was told last. */
  toldEnd = -1
  toldStart = -1
  toldStable = -1
  /** The set's `round` when a request last named it. */
  round = 0
  private stopFollowingLog: (() => void) | undefined = undefined

  constructor(
    private readonly set: FetchSet,
    /** "" where the client goes by ids. */
    readonly topic: string,
    readonly topicId: string,
    readonly index: number
  ) {}

  get isCommittedOnly(): boolean {
    return this.set.isCommittedOnly
  }

  /** How far it may read now. */
  get endOffset(): number | undefined {
    if (this.followed !== undefined) return this.followed.offsets[this.isCommittedOnly ? "stableOffset" : "endOffset"]
    return this.isCommittedOnly ? this.partition?.stableOffset() : this.partition?.shard.committedOffset()
  }

  changed(): void {
    this.set.noteReady(this)
  }

  follow(partition: Partition): void {
    if (partition === this.partition) return
    this.drop()
    this.partition = partition
    partition.watch(this)
  }

  followReplica(followed: FollowedPartition): void {
    if (followed === this.followed) return
    this.drop()
    this.followed = followed
    followed.watchers.add(this)
  }

  /** For `__consumer_offsets`, which has no `Partition`. */
  followLog(shard: Shard): void {
    this.stopFollowingLog?.()
    this.stopFollowingLog = shard.onCommitted(() => this.changed())
  }

  drop(): void {
    this.stopFollowingLog?.()
    this.partition?.unwatch(this)
    this.partition = undefined
    this.followed?.watchers.delete(this)
    this.followed = undefined
  }
}

const dropsPerStep = 128

function* dropAll(entries: ReadonlyArray<FetchEntry>): Generator<void> {
  for (let at = 0; at < entries.length; at++) {
    entries[at].drop()
    if ((at + 1) % dropsPerStep === 0) yield
  }
}

export class FetchSet {
  /** Of an incremental session; the next request must bring it. */
  epoch = 1
  /** The client reads with `read_committed`. */
  isCommittedOnly = false
  private readonly entriesByKey = new Map<string, FetchEntry>()
  /** The one that had its turn longest ago first. */
  readonly ready = new Set<FetchEntry>()
  /** Called when there may be something new. */
  onReady: (() => void) | undefined = undefined

  /** There may be something new since this was last cleared. */
  hasChanged = false
  /** What the entries take, about. */
  sizeBytes = 0
  private heldBytes = 0
  /** Counts the requests that have named the partitions anew. */
  private round = 0

  constructor(
    /** 0 if it is no session. */
    public id: number,
    private readonly memory: MemoryAccount
  ) {}

  /** Counts the entries in the memory budget until `close`. A session is only a cache: false where memory is getting short. */
  reserve(partitionsMax: number = limits.requestElementsMax): boolean {
    const more = this.sizeBytes - this.heldBytes
    if (this.size > partitionsMax) return false
    if (more <= 0) this.memory.give(-more)
    else if (this.sizeBytes > this.memory.freeBytes / 4 || !this.memory.take(more)) return false
    this.heldBytes = this.sizeBytes
    return true
  }

  get size(): number {
    return this.entriesByKey.size
  }

  /** In the order in which the client first named them. */
  entries(): IterableIterator<FetchEntry> {
    return this.entriesByKey.values()
  }

  /** Begins a request that names all its partitions. Each must be made ready again, and those that it leaves out must be removed. */
  beginRound(): void {
    this.round++
    this.ready.clear()
  }

  isLeftOut(entry: FetchEntry): boolean {
    return entry.round !== this.round
  }

  /** Returns the entry of a partition, which is created if it is new. */
  want(topic: string, topicId: string, index: number): FetchEntry {
    const key = keyOf(topic, topicId, index)
    let entry = this.entriesByKey.get(key)
    if (entry === undefined) {
      entry = new FetchEntry(this, topic, topicId, index)
      this.entriesByKey.set(key, entry)
      this.sizeBytes += elementBytes + key.length + topic.length
    }
    entry.round = this.round
    return entry
  }

  forget(topic: string, topicId: string, index: number): void {
    const key = keyOf(topic, topicId, index)
    const entry = this.entriesByKey.get(key)
    if (entry === undefined) return
    entry.drop()
    this.entriesByKey.delete(key)
    this.sizeBytes -= elementBytes + key.length + entry.topic.length
    this.ready.delete(entry)
  }

  noteReady(entry: FetchEntry): void {
    this.ready.add(entry)
    this.hasChanged = true
    this.onReady?.()
  }

  close(): void {
    runInSteps("kafka.fetch-set", dropAll([...this.entriesByKey.values()]))
    this.entriesByKey.clear()
    this.ready.clear()
    this.memory.give(this.heldBytes)
    this.heldBytes = 0
  }
}

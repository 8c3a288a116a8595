/**
 * One share group in one partition, on the partition's leader: reads the log for its consumers, keeps their leases, and has the group's
 * coordinator store what they settle.
 *
 * Invariants
 * - One load or store is under way at a time. Acknowledgements that come meanwhile share the next store, and consumers the next load.
 * - Nothing is given out before the group's first offset is durable, and no acknowledgement is confirmed before it is.
 */
import { systemTime } from "@effectmq/runtime/clock/Time"
import { type DeliveredRun, type Lease, Leases, type Settlement } from "@effectmq/queues/core/Leases"
import { type InTurn, inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { batchBaseOffset, batchEndOffset, batchIsControl, batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import type { LoadedShare, LoadShareCall, ShareRefusal, StoredShare, StoreShareCall } from "@effectmq/schemas/rpc/ShareRpcs"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { CommittedReader } from "@effectmq/storage/shards/CommittedReader"
import type { ReadResult } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import type { Partition, PartitionWatcher } from "../topics/Partition.js"
import { TimestampSearch } from "../records/timestamps.js"
import type { ShareSettings } from "../groups/groupConfigs.js"
import { LazySet } from "../LazyCollections.js"

export interface ShareHost {
  settings(): ShareSettings
  load(call: Pick<LoadShareCall, "firstOffset">): Effect.Effect<LoadedShare>
  store(call: Pick<StoreShareCall, "state">): Effect.Effect<StoredShare>
  /** Runs a load or a store, possibly later. They begin in the order in which they were given. */
  run(effect: Effect.Effect<unknown>): void
  /** Runs the task now, or in a later turn if the locks of very many partitions have run out together. */
  expireSoon(expire: () => void): void
  /** So many more records are outstanding. Returns how many more this partition has room for, which has `own` of them. */
  count(more: number, own: number): number
  dropped(count: number): void
  /** Nobody uses it, and all is stored. */
  forget(): void
}

export interface Wish {
  readonly holder: string
  readonly recordsMax: number
  /** False: the last batch is given out whole. */
  readonly isExact: boolean
  readonly bytesMax: number
  /** It may have one batch that is larger than `bytesMax`. */
  readonly isFirst: boolean
  /** How much more `reserve` can take without evicting another connection. */
  freeBytes(): number
  /** Is called before each read and each lease, with the size of all batches including the new ones. False: there is no memory for them. */
  reserve(sizeBytes: number): boolean
}

export class Acquired {
  readonly batches: Array<Uint8Array> = []
  readonly runs: Array<DeliveredRun> = []
  count = 0
  sizeBytes = 0
}

const readBytesMin = 16 * 1024
const timestamps = new TimestampSearch()
const uptimeMs = () => performance.now()

export class SharePartition {
  private leases: Leases | undefined
  /** A consumer has come since the last load: an operator may have reset the group before. */
  private isDoubtful = true
  private readonly users = new Set<object>()
  private readonly watchers = new LazySet<PartitionWatcher>()
  /** These two queues exist only while they are in use, because most partitions of a large session are idle. */
  private reading: InTurn | undefined
  private calling: InTurn | undefined
  private reads = 0
  private reader: CommittedReader | undefined
  private loading: Deferred.Deferred<ShareRefusal | undefined> | undefined
  /** `loading` waits for its turn. */
  private isLoadWaiting = false
  private nextStore: { readonly leases: Leases | undefined; readonly stored: Deferred.Deferred<StoredShare> } | undefined
  private calls = 0
  private countedOutstanding = 0
  private recordBytes = 0
  private timer: { readonly atMs: number; readonly stop: () => void } | undefined

  constructor(
    readonly partition: Partition,
    private readonly host: ShareHost
  ) {}

  /** Only a group that reads committed records needs it. */
  private get committed(): CommittedReader {
    this.reader ??= new CommittedReader(this.partition.shard)
    return this.reader
  }

  enter(user: object): void {
    this.users.add(user)
    this.isDoubtful = true
  }

  /** Its records are given out again. */
  leave(user: object, holder: string): void {
    this.users.delete(user)
    if (this.leases?.releaseAll(holder) === true) this.changed()
    this.endIfUnused()
  }

  /** Told when there may be more to give out. */
  watch(watcher: PartitionWatcher): void {
    this.watchers.add(watcher)
    this.partition.watch(watcher)
  }

  unwatch(watcher: PartitionWatcher): void {
    this.watchers.delete(watcher)
    this.partition.unwatch(watcher)
  }

  get needsLoad(): boolean {
    return this.leases === undefined || this.isDoubtful || this.loading !== undefined
  }

  /** Asks for a load now, unless one still waits or has begun since the last consumer came. The Effect waits for it. */
  beginLoad(settings: ShareSettings): Effect.Effect<ShareRefusal | undefined> {
    if (this.loading !== undefined && (this.isLoadWaiting || !this.isDoubtful)) return Deferred.await(this.loading)
    const loading = Deferred.makeUnsafe<ShareRefusal | undefined>()
    const ended = Effect.sync(() => {
      if (this.loading === loading) this.loading = undefined
      this.follow()
    })
    this.isLoadWaiting = true
    this.loading = loading
    return Deferred.await(this.call(Effect.ensuring(this.load(settings), ended), loading))
  }

  /** Whether `acquire` is worth a try. */
  hasMore(settings: ShareSettings): boolean {
    if (this.leases === undefined || this.needsLoad) return true
    this.limit(this.leases, settings)
    const offset = this.leases.nextOffset()
    if (offset === undefined) return false
    return settings.isCommittedOnly ? this.committed.hasMore(offset) : offset < this.partition.shard.committedOffset()
  }

  /** `pause` is run after each read. */
  acquire(wish: Wish, settings: ShareSettings, pause: Effect.Effect<void>): Effect.Effect<Acquired | ShareRefusal, StorageError> {
    const { shard } = this.partition
    const source = settings.isCommittedOnly ? this.committed : shard
    const acquire = Effect.gen({ self: this }, function* () {
      const refusal = this.needsLoad ? yield* this.beginLoad(settings) : undefined
      if (refusal !== undefined) return refusal
      const acquired = new Acquired()
      const { leases } = this
      // One pass, in the order of the log: what comes back meanwhile is for the next.
      for (let passedOffset = 0; leases !== undefined && this.leases === leases;) {
        leases.skip(0, shard.startOffset())
        const offset = leases.nextOffset()
        if (offset === undefined || offset < passedOffset || !this.hasMore(settings)) break
        const wantedBytes = Math.max(readBytesMin, Math.ceil((wish.recordsMax - acquired.count) * this.recordBytes))
        const bytesMax = Math.max(1, Math.min(wantedBytes, wish.bytesMax - acquired.sizeBytes, wish.freeBytes()))
        // Only the consumer whose turn it is reserves memory. Those that wait would otherwise fill the budget.
        if (!wish.reserve(acquired.sizeBytes + bytesMax)) break
        const result = yield* Effect.result(source.read(offset, { bytesMax }))
        if (result._tag === "Failure") {
          // What is leased already must reach its holder.
          if (result.failure._tag === "StorageError" && acquired.count === 0) return yield* Effect.fail(result.failure)
          break
        }
        const lease = { holder: wish.holder, dueMs: uptimeMs() + settings.lockMs }
        if (this.leases !== leases || !this.take(leases, offset, result.success, wish, lease, acquired)) break
        passedOffset = Math.max(result.success.nextOffset, offset + 1)
        yield* pause
      }
      return acquired
    })
    const followed = Effect.ensuring(
      acquire,
      Effect.sync(() => this.follow())
    )
    const ended = Effect.sync(() => {
      if (--this.reads === 0) this.reading = undefined
    })
    return Effect.suspend(() => {
      this.reads++
      this.reading ??= inTurns(1)
      return Effect.ensuring(this.reading(followed), ended)
    })
  }

  /** undefined: the holder does not hold one of the records, and nothing has changed. The Effect waits until the change is stored. */
  acknowledge(
    holder: string,
    settlements: ReadonlyArray<Settlement>,
    settings: ShareSettings
  ): Effect.Effect<StoredShare> | undefined {
    const { leases } = this
    if (leases === undefined) return undefined
    this.limit(leases, settings)
    if (!leases.apply({ holder, dueMs: uptimeMs() + settings.lockMs }, settlements)) return undefined
    if (settlements.some(({ outcome }) => outcome !== "renew")) return Deferred.await(this.changed())
    this.follow()
    return Effect.succeed("stored")
  }

  /** False: the wish is met. */
  private take(
    leases: Leases,
    offset: number,
    { batches, nextOffset }: ReadResult,
    wish: Wish,
    lease: Lease,
    acquired: Acquired
  ): boolean {
    let passedOffset = offset
    for (const batch of batches) {
      if (batchIsControl(batch) || batchRecordCount(batch) === 0) continue
      const [from, to] = [batchBaseOffset(batch), batchEndOffset(batch)]
      leases.skip(passedOffset, from)
      passedOffset = to
      if (acquired.sizeBytes + batch.length > wish.bytesMax && !(wish.isFirst && acquired.count === 0)) return false
      if (!wish.reserve(acquired.sizeBytes + batch.length)) return false
      this.recordBytes = batch.length / (to - from)
      const isAlone = leases.isLastAttemptNext
      if (isAlone && acquired.count > 0) return false
      const countMax = wish.isExact ? wish.recordsMax - acquired.count : Number.POSITIVE_INFINITY
      const count = leases.acquire(from, to, countMax, lease, acquired.runs)
      if (count === 0) continue
      acquired.batches.push(batch)
      acquired.sizeBytes += batch.length
      acquired.count += count
      if (isAlone || acquired.count >= wish.recordsMax) return false
    }
    leases.skip(passedOffset, nextOffset)
    return true
  }

  private limit(leases: Leases, { deliveryCountMax, locksMax }: ShareSettings): void {
    const own = this.countedOutstanding
    leases.limits = { deliveryCountMax, outstandingMax: Math.min(locksMax, own + this.host.count(0, own)) }
  }

  private firstOffset({ start }: ShareSettings): Effect.Effect<number, StorageError | OffsetOutOfRange> {
    const { partition } = this
    const latest = partition.shard.committedOffset()
    if (start === "latest") return Effect.succeed(latest)
    if (start === "earliest") return Effect.succeed(partition.shard.startOffset())
    const search = timestamps.firstSince(
      partition.shard,
      Math.max(0, systemTime.nowMs() - start.agoMs),
      makePause("kafka.share-partition")
    )
    return Effect.map(search, (found) => found?.offset ?? latest)
  }

  private load(settings: ShareSettings): Effect.Effect<ShareRefusal | undefined> {
    return Effect.gen({ self: this }, function* () {
      this.isLoadWaiting = false
      this.isDoubtful = false
      const loaded = yield* Effect.matchEffect(this.firstOffset(settings), {
        onFailure: () => Effect.succeed<LoadedShare>("unavailable"),
        onSuccess: (firstOffset) => this.host.load({ firstOffset })
      })
      if (typeof loaded === "string") {
        // The token may have been renewed all the same, over a state that was reset.
        this.leases = undefined
        return loaded
      }
      if (loaded.isCurrent && this.leases !== undefined) return undefined
      const { shard, topic } = this.partition
      const end = shard.committedOffset()
      // The log has lost its end, or, in memory, all of it.
      const kept = loaded.state.runs.flatMap((run) => (run.from < end ? [{ ...run, to: Math.min(run.to, end) }] : []))
      const cut = topic.engine === "memory" ? { end: shard.startOffset(), runs: [] } : { end, runs: kept }
      this.leases = new Leases(loaded.state.end > end ? cut : loaded.state, { deliveryCountMax: 0, outstandingMax: 0 })
      this.limit(this.leases, settings)
      return undefined
    })
  }

  /** Begins a store unless one of the same leases waits for its turn already. A load may have replaced them. */
  private changed(): Deferred.Deferred<StoredShare> {
    this.follow()
    this.tell()
    const { leases, nextStore } = this
    if (nextStore !== undefined && nextStore.leases === leases) return nextStore.stored
    const stored = Deferred.makeUnsafe<StoredShare>()
    const store = Effect.gen({ self: this }, function* () {
      if (this.nextStore?.stored === stored) this.nextStore = undefined
      const outcome =
        leases === undefined || leases !== this.leases ? "fenced" : yield* this.host.store({ state: leases.state() })
      if (leases === this.leases && (outcome === "fenced" || outcome === "noGroup")) {
        this.leases = undefined
        this.follow()
        this.tell()
      }
      return outcome
    })
    this.nextStore = { leases, stored }
    return this.call(store, stored)
  }

  /** Runs in its turn, and to its end also if the request that began it is cancelled. */
  private call<A>(effect: Effect.Effect<A>, result: Deferred.Deferred<A>): Deferred.Deferred<A> {
    this.calls++
    this.calling ??= inTurns(1)
    const ended = Effect.sync(() => {
      if (--this.calls === 0) this.calling = undefined
      this.endIfUnused()
    })
    this.host.run(Deferred.into(Effect.ensuring(this.calling(effect), ended), result))
    return result
  }

  private tell(): void {
    for (const watcher of [...this.watchers]) watcher.changed(this.partition)
  }

  /** Brings the counts and the timer up to date. */
  private follow(): void {
    const { host, leases } = this
    const { droppedCount = 0, outstandingCount = 0, wakeMs = Number.POSITIVE_INFINITY } = leases ?? {}
    host.count(outstandingCount - this.countedOutstanding, outstandingCount)
    this.countedOutstanding = outstandingCount
    if (leases === undefined) return
    if (droppedCount > 0) host.dropped(droppedCount)
    leases.droppedCount = 0
    if (leases.leasedCount === 0) return this.stopTimer()
    if (wakeMs >= (this.timer?.atMs ?? Number.POSITIVE_INFINITY)) return
    this.timer?.stop()
    const stop = systemTime.after(Math.ceil(wakeMs - uptimeMs()), () => {
      this.timer = undefined
      host.expireSoon(() => this.expire())
    })
    this.timer = { atMs: wakeMs, stop }
  }

  private stopTimer(): void {
    this.timer?.stop()
    this.timer = undefined
  }

  private expire(): void {
    if (this.leases !== undefined) this.limit(this.leases, this.host.settings())
    if (this.leases?.expire(uptimeMs()) === true) this.changed()
    else this.follow()
  }

  private endIfUnused(): void {
    if (this.users.size > 0 || this.calls > 0) return
    this.stopTimer()
    this.leases = undefined
    this.follow()
    this.host.forget()
  }
}

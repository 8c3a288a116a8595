/**
 * One node's copy of a shard group. Entries are synced to its log, and applied to its shards once they are committed. The owner has one like any other node.
 *
 * Invariants
 * - One writer at a time. A newer epoch evicts an older one, and sees the replica only when nothing of the older is being written.
 * - The promised epoch is not stored. After a start the caller reads the epoch from the metadata leader before it admits a writer.
 * - A replica that is not whole acknowledges nothing and cannot become the owner. One whose disk was lost does not say where it ended.
 * - A damaged journal may have the only copy of some entries. It is kept until the group has opened without it, or the operator gives it up.
 * - A write that fails is tried again: an entry is never skipped.
 */
import type { Checkpoint } from "@effectmq/schemas/journal/JournalState"
import { entryIndex } from "@effectmq/schemas/journal/JournalEntry"
import type { LogEnd, Position, ShardState } from "@effectmq/schemas/journal/JournalMessage"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { refusalToDiscard } from "@effectmq/storage/engines/file/recovery/DamagedFiles"
import type { ShardOptions } from "@effectmq/storage/Shard"
import type { ShardIncarnation } from "@effectmq/storage/ports/SharedTier"
import type { StorageError } from "@effectmq/storage/StorageError"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { EntryTail } from "../core/EntryTail.js"
import { smallEntryBytes } from "../limits.js"
import { damageOf, keyOf } from "../storageCalls.js"
import type { Cleaning } from "./CleaningPolicy.js"
import { isEntryLog, JournalStore } from "./JournalStore.js"
import { hasRecordsOutside, prepareCopy } from "./prepareCopy.js"
import type { ReplicaOptions, ReplicaWriter } from "./ReplicaOptions.js"
import { Rounds } from "./Rounds.js"
import { type IsRemovedLater, ShardDamaged, ShardSet } from "./ShardSet.js"

const mebibyte = 1024 * 1024
const roundBytesMax = 4 * mebibyte
const fullDiskEntryBytes = 16 * 1024
/** The log takes no more while so much is committed and not applied. */
const unappliedBytesMax = 32 * mebibyte
const checkpointBytes = 2 * mebibyte
const checkpointMs = 1_000
const noCopy: Checkpoint = { lineage: -1, applied: { epoch: -1, index: 0 }, offset: 0, isWhole: false, atMs: 0 }

export class Replica {
  readonly shards: ShardSet
  readonly volatile: ShardSet
  /** The only epoch in which the volatile shards are valid. */
  volatileEpoch = -1
  /** Where the volatile shards end once the copy that the owner began is whole. */
  private volatileEnds: ReadonlyArray<ShardState<ShardOptions>> = []
  tail = new EntryTail(noCopy.applied)
  synced = 0
  committed = 0
  applied = 0
  private floor = 0
  private state = noCopy
  /** The checkpoint from which this process began to apply entries. */
  private resumedAfter = 0
  private appliedOffset = 0
  private unsavedBytes = 0
  private wholeAt = Number.POSITIVE_INFINITY
  private firstCommit: number | undefined
  private promised = 0
  private writer: ReplicaWriter | undefined
  /** It has applied what its writer has committed, so its options are those in force. */
  private isCurrent = false
  private followsCleaning = false
  private readonly compactionHolds = new Set<object>()
  private isLoaded = false
  /** Why the stored journal could not be loaded. The replica then acts as one whose disk was lost. */
  private damage: StorageError | undefined
  private turns: Promise<unknown> = Promise.resolve()
  private readonly rounds: Rounds

  constructor(readonly options: ReplicaOptions) {
    this.shards = new ShardSet(options.engines, options.logEngine.name, options.run)
    this.volatile = new ShardSet(options.volatileEngines, "", options.run)
    const steps = [() => this.writeRound(), () => this.applyRound(), () => this.saveRound()]
    const upkeep = [() => this.shards.primary.trim(this.applied), () => this.shards.openings.openSome()]
    this.rounds = new Rounds([...steps, ...upkeep], () => this.writer?.progressed(), options.warn)
  }

  get isWhole(): boolean {
    return this.state.isWhole
  }

  get sharesTier(): boolean {
    return this.options.logEngine.sharedTier?.isEnabled === true
  }

  /** Why its disk takes no writes now. */
  get fault(): StorageError | undefined {
    return this.options.logEngine.fenced() ?? this.rounds.fault
  }

  /** How long it currently takes to sync entries, or to apply them if that takes longer. */
  get storeMs(): number {
    return Math.max(this.rounds.roundMsOf(0) ?? 0, this.rounds.roundMsOf(1) ?? 0)
  }

  get position(): Position {
    const { formerEnd, isWhole, lineage } = this.state
    const { applied, synced, tail } = this
    if (!isWhole) return { lineage, isWhole, end: formerEnd, epochs: tail.epochs }
    return { lineage, isWhole, end: tail.endAt(synced), epochs: tail.epochs, applied: tail.endAt(applied) }
  }

  /** For a shard of the log's engine. The function returns undefined while the replica lacks the shard or is not whole. */
  incarnationOf(id: ShardId): () => ShardIncarnation | undefined {
    const key = keyOf(this.options.logEngine.name, id)
    return () => {
      if (this.shards.store === undefined) return { lineage: -1, born: 0 }
      const held = this.isWhole ? this.shards.held.get(key) : undefined
      return held && { lineage: this.state.lineage, born: held.born }
    }
  }

  /** Resolves once the replica has read its state from the disk. */
  async loaded(): Promise<void> {
    if (!this.isLoaded) await this.exclusively(undefined, async () => {})
  }

  /** Resolves when `position` is final for all earlier writers. Rejects if a newer epoch has been here. */
  async admit(writer: ReplicaWriter): Promise<void> {
    if (writer.epoch < this.promised) throw new Error(`epoch ${writer.epoch} is older than ${this.promised}`)
    this.promised = writer.epoch
    this.evict()
    this.writer = writer
    this.followsCleaning = writer.reportsCleaning === true
    this.shards.primary.clear()
    this.firstCommit = undefined
    await this.exclusively(writer, async () => {
      this.tail.cutAfter(this.synced)
      this.committed = Math.min(this.committed, this.synced)
      this.wholeAt = Number.POSITIVE_INFINITY
    })
  }

  leave(writer: ReplicaWriter): void {
    if (this.writer !== writer) return
    this.writer = undefined
    this.loseTouch()
    this.rounds.wake()
  }

  /** Lets the writer report at once whether this node can own the group, without waiting for its next commit. */
  notifyWriter(): void {
    this.writer?.progressed()
  }

  /** Until the answer is called. A tombstone must not go while a copy has the value that it removes, and has not reached it. */
  holdCompaction(): () => void {
    const hold = {}
    this.compactionHolds.add(hold)
    this.rounds.wake()
    return () => void this.compactionHolds.delete(hold)
  }

  /** `isOwn`: this process has validated the entry's batches, so they are not validated again when it is applied. */
  append(entry: Buffer, { isOwn = false } = {}): void {
    this.tail.push(entry, { isOwn })
    this.rounds.wake()
  }

  /** `index` is -1 while the owner reaches no majority. The other replicas may then have another owner, and other options. */
  commit(index: number, floor: number): void {
    this.committed = Math.max(this.committed, index)
    this.floor = floor
    this.firstCommit ??= index > 0 ? index : undefined
    if (index < 0) this.loseTouch()
    else this.isCurrent ||= this.isWhole && this.applied >= (this.firstCommit ?? Number.POSITIVE_INFINITY)
    this.forget()
    this.rounds.wake()
  }

  /** What follows differs from the owner's log, so it was never committed. */
  cutAfter(index: number): void {
    if (index < this.applied) throw new Error(`entry ${this.applied} is applied, and the owner's log parts at ${index}`)
    this.tail.cutAfter(index)
    this.synced = Math.min(this.synced, index)
  }

  /** Returns where its copy of each shard ends. It is not whole from here on. */
  beginCopy(
    writer: ReplicaWriter,
    lineage: number,
    shards: ReadonlyArray<ShardState<ShardOptions>>
  ): Promise<ReadonlyArray<number>> {
    return this.exclusively(writer, async () => {
      // An owner copies only after it has proved that it has every committed entry.
      if (this.damage !== undefined) await this.removeStore()
      await this.openStore()
      // The owner repeats this call for as long as the disk is full, so the ballast is used only if that frees space.
      const hasEntries = this.isWhole || !this.store.isTrimmedTo(this.state.offset)
      if (hasEntries || (await hasRecordsOutside(this.shards, shards))) await this.options.logEngine.space?.makeRoomForRemoval?.()
      if (hasEntries) await this.giveUpWhole()
      else this.resetToCheckpoint()
      if (this.state.lineage !== lineage) {
        await this.shards.clear()
        await this.save({ ...this.state, lineage, atMs: agreedNowMs() })
      }
      return prepareCopy(this.shards, shards, Math.abs(agreedNowMs() - this.state.atMs))
    })
  }

  storeCopied(writer: ReplicaWriter, into: ShardSet, piece: Buffer): Promise<void> {
    // The copy would use up the ballast, which this replica needs to apply a removal.
    if (into === this.shards && piece.length > smallEntryBytes && this.options.logEngine.space?.isExhausted() === true)
      return Promise.reject(new Error("its disk is full"))
    return this.exclusively(writer, () =>
      into.apply([{ bytes: piece }]).catch(async (error) => {
        if (error instanceof ShardDamaged) await into.markDamaged(error.key)
        throw error
      })
    )
  }

  /** The owner of `epoch` copies its volatile shards for the next one. Answers where each ends here. */
  beginVolatileCopy(
    writer: ReplicaWriter,
    epoch: number,
    wanted: ReadonlyArray<ShardState<ShardOptions>>
  ): Promise<ReadonlyArray<number>> {
    return this.exclusively(writer, async () => {
      this.volatileEpoch = epoch + 1
      this.volatileEnds = wanted
      await this.volatile.clear()
      return prepareCopy(this.volatile, wanted, 0)
    })
  }

  /** This node owns the group in `epoch`. A copy that broke off is dropped: one shard may vouch for another, which is cut short. */
  async ownVolatile(epoch: number): Promise<void> {
    // A shard that is not held was removed during the copy.
    const isCutShort = this.volatileEnds.some(({ end, key }) => (this.volatile.held.get(key)?.shard?.endOffset() ?? end) < end)
    if (this.volatileEpoch < epoch || isCutShort) await this.volatile.clear()
    this.volatileEnds = []
    this.volatileEpoch = epoch + 1
  }

  /** The shards are as the owner's were at `applied`, at the time `atMs`. */
  endCopy(writer: ReplicaWriter, applied: LogEnd, wholeAt: number, atMs: number): Promise<void> {
    return this.exclusively(writer, async () => {
      await this.save({ ...this.state, applied, offset: this.store.endOffset, atMs })
      this.resetToCheckpoint()
      this.wholeAt = wholeAt
    })
  }

  /** The shard cannot be read. The replica is not whole until an owner has copied it. */
  damaged(key: string): Promise<void> {
    return this.withoutWriter(async () => {
      await this.giveUpWhole()
      await this.shards.markDamaged(key)
    })
  }

  /** Stores its state anew, so that one of the journal's own shards needs no record before `offset`. Rejects if that is not possible yet. */
  supersedeStored(id: ShardId, offset: number): Promise<void> {
    return this.exclusively(undefined, async () => {
      if (this.damage !== undefined) throw new Error("the journal could not be loaded, so its content is not in memory")
      await this.shards.catalogueAll()
      await (this.unsavedBytes > 0 && this.isWhole ? this.checkpoint() : this.save(this.state))
      if (isEntryLog(id) && this.state.offset < offset) throw new Error("the damaged entries are not applied yet")
    })
  }

  /** For a group's only replica, where all that is stored counts. Applies the log and removes it, so that the shards may be written directly. */
  dissolve(): Promise<void> {
    return this.withoutWriter(async () => {
      const { groupId, logEngine } = this.options
      const state = { groupId, part: "journal", subject: "the journal of the only replica" } as const
      const refusal = this.damage && refusalToDiscard(logEngine, state, this.damage)
      if (refusal !== undefined) throw refusal
      if (this.damage !== undefined || (this.state.lineage >= 0 && !this.isWhole))
        this.options.warn("the group continues from an incomplete replica: it may lack records")
      const entries = this.tail.slice(this.applied, this.synced, Number.POSITIVE_INFINITY)
      for (const entry of entries) await this.shards.apply([entry], this.removalsUpTo(this.synced))
      await this.removeStore()
    })
  }

  /** After `dissolve`: begins a journal with the shards as they are. */
  found(epoch: number): Promise<void> {
    return this.withoutWriter(async () => {
      await this.openStore()
      await this.shards.adopt()
      await this.save({
        lineage: epoch,
        applied: { epoch, index: 0 },
        offset: this.store.endOffset,
        isWhole: true,
        atMs: agreedNowMs()
      })
      this.resetToCheckpoint()
    })
  }

  /** Removes the copy if `isUnneeded`, which is asked when no owner can count on it any more. Shards that no journal has replicated are never removed. */
  discard(isUnneeded: () => Promise<boolean>): Promise<boolean> {
    return this.withoutWriter(async () => {
      if (this.shards.store === undefined) return true
      if (!(await isUnneeded())) return false
      await this.save(noCopy)
      this.resetToCheckpoint()
      await this.shards.clear()
      await this.removeStore()
      return true
    })
  }

  async close(): Promise<void> {
    this.evict()
    await this.rounds.pause()
  }

  /** Runs the task while nothing else writes, unless the writer was evicted first. */
  exclusively<A>(writer: ReplicaWriter | undefined, task: () => Promise<A>): Promise<A> {
    const paused = this.rounds.pause()
    const result = Promise.all([this.turns, paused])
      .then(async () => {
        if (!this.isLoaded) await this.load()
        if (writer !== undefined && writer !== this.writer) throw new Error("another owner has taken the replica")
        return task()
      })
      .finally(() => this.rounds.resume())
    this.turns = result.catch(() => undefined)
    return result
  }

  private withoutWriter<A>(task: () => Promise<A>): Promise<A> {
    this.evict()
    return this.exclusively(undefined, task)
  }

  private loseTouch(): void {
    // Retention may be all that frees a full disk.
    if (this.fault === undefined) this.isCurrent = false
  }

  private evict(): void {
    const { writer } = this
    this.writer = undefined
    writer?.evicted()
  }

  private get store(): JournalStore {
    return this.shards.store as JournalStore
  }

  private async openStore(): Promise<void> {
    this.shards.store ??= await JournalStore.open(this.options.logEngine, this.options.run)
  }

  private async removeStore(): Promise<void> {
    await this.shards.store?.remove()
    this.shards.store = undefined
    this.damage = undefined
    await this.unload()
  }

  private async unload(): Promise<void> {
    await this.shards.openings.clear()
    this.state = noCopy
    this.resetToCheckpoint()
  }

  private async load(): Promise<void> {
    try {
      if (await JournalStore.exists(this.options.logEngine, this.options.run)) await this.replay()
    } catch (error) {
      this.damage = damageOf(error)
      if (this.damage === undefined) throw error
      this.options.warn(`its journal is damaged, so this replica counts as lost: ${this.damage.message}`)
      await this.unload()
    }
    this.isLoaded = true
  }

  private async replay(): Promise<void> {
    await this.openStore()
    const { catalog, checkpoint = noCopy } = await this.store.readState()
    this.state = checkpoint
    this.resetToCheckpoint()
    if (checkpoint.isWhole) {
      await this.store.readEntries(checkpoint.offset, (entry, nextOffset) => {
        this.tail.cutAfter(entryIndex(entry) - 1)
        this.tail.push(entry, { nextOffset })
      })
      this.synced = this.tail.last
      // Loading creates a missing shard, so its loss must be stored first.
      const [lost] = await this.shards.missing(catalog, checkpoint.applied.index)
      if (lost !== undefined) {
        this.options.warn(`shard ${lost} is missing from its engine, so this replica is copied again`)
        await this.giveUpWhole()
      }
    }
    await this.shards.restore(catalog)
  }

  private resetToCheckpoint(): void {
    const { applied, offset } = this.state
    this.tail = new EntryTail(applied)
    this.synced = this.committed = this.applied = this.floor = this.resumedAfter = applied.index
    this.appliedOffset = offset
    this.unsavedBytes = 0
    this.wholeAt = Number.POSITIVE_INFINITY
  }

  private async giveUpWhole(): Promise<void> {
    // A replica that is not whole never reads its entries again. On a full disk they would pin the segments of removed shards.
    await this.save({ ...this.state, isWhole: false, formerEnd: this.position.end, offset: this.store.endOffset })
    this.resetToCheckpoint()
  }

  private async save(state: Checkpoint, canWait = false): Promise<void> {
    await this.store.save(state, { canWait })
    this.state = state
  }

  private forget(): void {
    const { applied, floor, tail } = this
    const { budget = noBudget, tailBytesMax = Math.max(roundBytesMax, budget.of.journalTail.capped(64 * mebibyte)) } =
      this.options
    while (tail.base < applied && (tail.base < floor || tail.bytesBetween(tail.base, applied) > tailBytesMax)) tail.forgetOldest()
  }

  private writeRound(): Promise<void> | undefined {
    const { applied, committed, synced, tail } = this
    if (synced === tail.last || tail.bytesBetween(applied, Math.min(committed, synced)) > unappliedBytesMax) return undefined
    const waiting = tail.slice(synced, tail.last, roundBytesMax)
    // A full disk may refuse a large entry and store the small ones before it, which a failed round would write again.
    const isFull = this.options.logEngine.space?.isExhausted() === true
    const largeAt = isFull ? waiting.findIndex(({ bytes }, at) => at > 0 && bytes.length > fullDiskEntryBytes) : -1
    const entries = largeAt < 0 ? waiting : waiting.slice(0, largeAt)
    return this.store.write(entries).then(() => {
      this.synced += entries.length
    })
  }

  private get cleaning(): Cleaning {
    if (!this.isCurrent) return "none"
    if (this.compactionHolds.size > 0) return this.followsCleaning ? "none" : "retention"
    return this.followsCleaning ? "following" : "all"
  }

  private applyRound(): Promise<void> | undefined {
    const changing = this.shards.cleaning.allow(this.cleaning)
    return changing ?? this.shards.cleaning.startRetention()?.then(() => this.applyEntries()) ?? this.applyEntries()
  }

  private applyEntries(): Promise<void> | undefined {
    const entries = this.tail.slice(this.applied, Math.min(this.committed, this.synced), roundBytesMax)
    const last = entries.at(-1)
    if (last === undefined) return undefined
    // A full disk has no room for the batches that precede a committed removal, and only that removal would free it.
    const removesEarly: IsRemovedLater | undefined = this.options.logEngine.space?.isExhausted()
      ? (key, { index }) => this.tail.removes(key, index + 1, Math.min(this.committed, this.synced))
      : undefined
    return this.shards.apply(entries, this.removalsUpTo(this.committed), removesEarly).then(
      () => {
        this.store.release(entries)
        this.unsavedBytes += this.tail.bytesBetween(this.applied, last.index)
        this.applied = last.index
        this.appliedOffset = last.nextOffset
        this.forget()
      },
      (error) => {
        // If this fails too, the next round finds the gap again.
        if (error instanceof ShardDamaged) this.damaged(error.key).catch(() => undefined)
        throw error
      }
    )
  }

  /**
   * An uncommitted removal may still be cut, so it does not excuse missing records. The exception is a shard that was created after the checkpoint.
   * This process has applied all its entries, so it lacks records only if its removal was applied, and therefore committed, before a restart.
   */
  private removalsUpTo(committed: number): IsRemovedLater {
    return (key, { born, index }) => this.tail.removes(key, index, born > this.resumedAfter ? this.tail.last : committed)
  }

  private saveRound(): Promise<void> | undefined {
    const { state, unsavedBytes } = this
    const isDue = unsavedBytes > checkpointBytes || (unsavedBytes > 0 && Math.abs(agreedNowMs() - state.atMs) > checkpointMs)
    return (state.isWhole ? isDue : this.synced >= this.wholeAt) ? this.checkpoint() : undefined
  }

  private checkpoint(): Promise<void> {
    const atMs = agreedNowMs()
    this.unsavedBytes = 0
    const { isWhole, lineage } = this.state
    // Only a replica that has been copied waits for its checkpoint.
    return this.save(
      { lineage, applied: this.tail.endAt(this.applied), offset: this.appliedOffset, isWhole: true, atMs },
      isWhole
    )
  }
}

/**
 * The log in which the appends of this node's shards gather, and the manifests that refer to it. `ShardOwnership` takes and removes shards.
 *
 * Invariants
 * - A shard is owned by the log that its manifest names. Whoever takes it over ends that log first, then replaces the manifest.
 * - An owner whose log was ended, because another node took some shard of his, goes on in a new log with all that are still his.
 * - An object is removed only after what is stored says that nobody needs it.
 */
import * as Effect from "effect/Effect"
import type { ReadOptions, ReadResult } from "../../Shard.js"
import { type StorageError, withUnknownOutcome } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { guard } from "../../shards/guard.js"
import { Backlog } from "./merges/Backlog.js"
import { BlockReader } from "../../objects/BlockReader.js"
import type { DiskCache } from "../../objects/DiskCache.js"
import { type Group, type GroupHost, GroupWriter } from "./GroupWriter.js"
import { LogLedger } from "./LogLedger.js"
import { EndedLogs, putSeal } from "./LogRecovery.js"
import type { Manifest } from "./Manifest.js"
import type { ObjectLogOptions, Sharing } from "./ObjectLogOptions.js"
import { isOfLog, logObject, objectKey } from "../../objects/ObjectNames.js"
import type { Entry, ObjectShard, RunChange, ShardHost } from "./ObjectShard.js"
import { type RenewalHost, Renewals } from "./Renewals.js"
import { reopenWaitMs } from "./reopenWait.js"
import type { Run } from "../../objects/Run.js"
import { ShardReader } from "../../objects/ShardReader.js"
import { closedError, type StoreCalls } from "../../objectStores/StoreCalls.js"
import { type OwnershipHost, ShardOwnership } from "./ShardOwnership.js"
import { storeManifest } from "./StoredShards.js"

export interface ObjectLogHooks {
  readonly sharing: Sharing | undefined
  readonly now: () => number
  /** Numbers from 0 to 1, for names that nobody else has. */
  readonly random: () => number
  /** An object of the log was stored. */
  readonly stored: (bytes: number) => void
}

/** The result of a merge, a compaction or a key rotation. Its objects are stored. */
export interface Replacement extends RunChange {
  /** The log in whose name the objects were written. */
  readonly logName: string
  readonly cleanEnd?: number | undefined
}

/** A log that was not written for so long is not written again: its seal, if it has one, is swept after a month. */
const idleMsMax = 7 * 24 * 60 * 60 * 1000

export class ObjectLog implements ShardHost, GroupHost, OwnershipHost, RenewalHost {
  readonly shardsByName = new Map<string, ObjectShard>()
  readonly blocks: BlockReader
  /** Belongs to the current log. */
  ledger!: LogLedger
  /** Slows the writers of all shards. */
  backlog = new Backlog()
  /** The runs of stalled shards, and reserved runs. They slow only the writers of stalled shards. */
  heldBacklog = new Backlog()
  /** Called for each log object with batches. Returns whether a merge is running, which stores a checkpoint when it ends. */
  onLogged = (_bytes: number, _runCount: number): boolean => false
  /** Since when objects of earlier logs may be unused. Only a sweep can tell, because other nodes may need them. */
  sweepWantedAtMs: number | undefined
  readonly endedLogs: EndedLogs
  readonly ownership: ShardOwnership
  private readonly reader: ShardReader
  private writer: GroupWriter
  private readonly renewals: Renewals = new Renewals(this, (entry) => this.writer.push(entry))
  private lastObjectNumber = 0
  private lastClaim = 0
  isClosed = false
  private trouble: StorageError | undefined
  private reopenMs = 0
  private openedAtMs = 0
  private writtenAtMs = 0
  /** The keys of segments that no manifest names any more. */
  private readonly garbage: Array<string> = []

  constructor(
    readonly calls: StoreCalls,
    readonly options: () => ObjectLogOptions,
    private readonly hooks: ObjectLogHooks,
    disk: DiskCache | undefined
  ) {
    this.blocks = new BlockReader(calls, () => options().cacheBytes, disk)
    this.reader = new ShardReader(this.blocks, () => options().readAheadBytes)
    this.endedLogs = new EndedLogs(calls, hooks.now)
    this.ownership = new ShardOwnership(this, hooks.sharing)
    this.writer = this.newWriter()
  }

  get batchBytesMax(): number {
    return this.options().batchBytesMax
  }

  /** The name of the log that this owner writes now. */
  get logName(): string {
    return this.writer.log
  }

  nowMs(): number {
    return this.hooks.now()
  }

  get isBusy(): boolean {
    return this.writer.isBusy
  }

  /** Whether the shard's runs may be replaced now. Objects of a log that its manifest does not name could be swept by other nodes. */
  mayChange(shard: ObjectShard): boolean {
    return shard.isOwned && shard.manifest.log === this.writer.log
  }

  /** A number for the name of a segment or a shared object. */
  nextObjectNumber(): number {
    return ++this.lastObjectNumber
  }

  nextClaim(): number {
    return ++this.lastClaim
  }

  private newWriter(): GroupWriter {
    const { now, random } = this.hooks
    const name = `${Math.floor(now()).toString(36)}-${Math.floor(random() * 2 ** 48).toString(36)}`
    this.openedAtMs = now()
    this.writtenAtMs = now()
    const writer = new GroupWriter(name, this.calls, this.options, this)
    this.ledger = new LogLedger(writer, this.calls, now)
    return writer
  }

  // --- appends

  refusal(shard: ObjectShard, sizeBytes: number): StorageError | undefined {
    if (this.isClosed) return closedError()
    const { gatheredBytesMax } = this.options()
    if (sizeBytes === 0) return shard.renewalFault
    if (this.backlogLoad(shard) >= 2)
      return definiteError({ reason: "full", message: `${this.unmergedBytes} bytes in the object store wait to be merged` })
    if (this.waitingBytes(shard) + sizeBytes <= gatheredBytesMax) return undefined
    const cause = shard.renewalFault ?? this.trouble
    const why = cause === undefined ? "" : `; ${cause.message}`
    return definiteError({ reason: "full", message: `${gatheredBytesMax} bytes wait to be stored${why}` })
  }

  get unmergedBytes(): number {
    return this.backlog.bytes + this.heldBacklog.bytes
  }

  /** The load that the writers of a shard are subject to. Without a shard, the load of the whole backlog. */
  backlogLoad(shard?: ObjectShard): number {
    const { unmergedBytesMax } = this.options()
    return this.backlog.load(unmergedBytesMax) + (shard?.isStalled === false ? 0 : this.heldBacklog.load(unmergedBytesMax))
  }

  isCongested(shard: ObjectShard): boolean {
    return this.isHalfFull(this.waitingBytes(shard)) || this.backlogLoad(shard) >= 1
  }

  /** The bytes that count against the limit of the shard's writers. */
  private waitingBytes(shard: ObjectShard): number {
    return this.writer.waitingBytes + (this.renewals.holds(shard) ? this.renewals.waitingBytes : 0)
  }

  private isHalfFull(waitingBytes: number): boolean {
    return waitingBytes * 2 > this.options().gatheredBytesMax
  }

  log(entry: Entry): void {
    if (this.isStale()) this.sealed(this.writer.giveBack())
    this.renewals.push(entry)
  }

  expedite(): void {
    this.writer.expedite()
  }

  private isStale(): boolean {
    return this.writer.isIdle && this.hooks.now() - this.writtenAtMs > idleMsMax
  }

  /** Why nothing is taken: only once no more can wait. */
  fault(): StorageError | undefined {
    if (this.isClosed) return closedError()
    const { renewals, trouble, writer } = this
    if (trouble === undefined || this.isHalfFull(writer.waitingBytes)) return trouble
    return this.isHalfFull(renewals.waitingBytes) && renewals.holdsAll ? trouble : undefined
  }

  troubled(error: unknown): void {
    const message = error instanceof Error ? error.message : String(error)
    if (this.trouble === undefined)
      this.calls.tell(
        Effect.logWarning("the object store rejects writes; appends are waiting").pipe(Effect.annotateLogs({ error: message }))
      )
    this.trouble = definiteError({ reason: "io", message: `the object store rejects writes: ${message}`, cause: error })
  }

  committed(group: Group): void {
    if (this.trouble !== undefined) {
      this.trouble = undefined
      this.calls.tell(Effect.logInfo("the object store accepts writes again"))
    }
    this.writtenAtMs = this.hooks.now()
    const [added, held] = [new Backlog(), new Backlog()]
    for (const { shard, batches, part } of group.parts) {
      if (part.run === undefined || shard.removed) continue
      shard.commit(part.run)
      this.blocks.keep(shard.id, part.run, batches)
      const backlog = shard.isStalled ? held : added
      backlog.addRun(part.run)
    }
    const count = added.runCount + held.runCount
    const hasWaste = group.parts.some(({ shard, part }) => shard.removed && part.run !== undefined)
    this.ledger.add(logObject(this.writer.log, group.number), count, hasWaste)
    this.backlog.addObject(added.bytes, added.runCount)
    this.heldBacklog.addObject(held.bytes, held.runCount)
    for (const { shard, baseOffset, done } of group.entries)
      guard(() => (shard.removed ? done(closedError(), -1) : done(undefined, baseOffset)))
    for (const { shard, part } of group.parts) {
      if (shard.removed) continue
      if (part.run !== undefined) shard.notify()
      shard.forgetBefore(part.startOffset)
    }
    this.hooks.stored(group.bytes.length)
    const isMerging = added.runCount > 0 && this.onLogged(added.bytes, added.runCount)
    if (!isMerging && this.ledger.isCheckpointDue(this.options().checkpointObjects))
      this.checkpoint().catch((error) => this.calls.isStopped || this.troubled(error))
  }

  // --- reads

  read(shard: ObjectShard, fromOffset: number, options: ReadOptions): Promise<ReadResult> {
    return this.reader.read(shard, fromOffset, shard.committedOffset(), options)
  }

  offsetForTimestamp(shard: ObjectShard, timestampMs: number): Promise<number | undefined> {
    return this.reader.offsetForTimestamp(shard, timestampMs, shard.committedOffset())
  }

  // --- manifests

  /** Stores the shard's next manifest, which includes `changes`. Returns false if `next` gives none, or if another owner has the shard by now. */
  store(shard: ObjectShard, next: () => Manifest | undefined, changes: ReadonlyArray<RunChange> = []): Promise<boolean> {
    return shard.turns.take(async () => {
      const included = [...shard.doubtfulChanges, ...changes]
      try {
        if (!(await storeManifest(this.calls, shard, next))) return false
      } catch (error) {
        shard.doubtfulChanges = included
        throw error
      }
      // No earlier manifest can arrive after this one.
      shard.doubtfulChanges = []
      for (const { sources, outputs } of included) shard.replace(sources, outputs)
      return true
    })
  }

  /** Stores a manifest if the outcome of the last one is unknown. Nothing is uploaded for the shard until that has succeeded. */
  async resolveDoubt(shard: ObjectShard): Promise<void> {
    const isInDoubt = () => shard.doubtfulChanges.length > 0
    if (!isInDoubt()) return
    // Many reads may wait for it, and they share one request.
    shard.resolving ??= this.store(shard, () => (isInDoubt() ? shard.nextManifest() : undefined)).finally(() => {
      shard.resolving = undefined
    })
    await shard.resolving
  }

  /** Gives a shard new runs in place of old ones. Returns false, and releases the new runs, if the shard may not be changed any more. */
  async replace(shard: ObjectShard, { logName, sources, outputs, cleanEnd }: Replacement): Promise<boolean> {
    const isAllowed = () => this.writer.log === logName && this.mayChange(shard)
    const isShared = outputs.length > 0 && isOfLog(outputs[0].object)
    if (isShared && sources[0].firstOffset >= shard.manifestEnd && isAllowed()) {
      // The next checkpoint records the change. The sources are kept until then.
      shard.replace(sources, outputs)
      return true
    }
    const { endOffset } = sources[sources.length - 1]
    const changes = [{ sources, outputs }]
    const next = () =>
      isAllowed() ? shard.nextManifest({ endOffset, cleanEnd: cleanEnd ?? shard.cleanEnd }, changes) : undefined
    if (await this.store(shard, next, changes)) return true
    this.release(shard, outputs)
    return false
  }

  // --- what nobody needs any more

  release(shard: ObjectShard, runs: ReadonlyArray<Run>): void {
    for (const { object } of runs) {
      // Another owner's manifest may name a segment. The ledger has its own protection against other owners.
      if (!isOfLog(object) && shard.fault === undefined) this.garbage.push(objectKey(shard.id, object))
      else if (isOfLog(object) && !this.ledger.release(object)) this.wantSweep()
    }
  }

  wantSweep(): void {
    this.sweepWantedAtMs ??= this.hooks.now()
  }

  /** Deletes unused objects, after a checkpoint if one is due. Returns false if the log has ended. Calls must not overlap. */
  async collectGarbage(when: "due" | "now"): Promise<boolean> {
    const { ledger, writer } = this
    const segments = [...this.garbage]
    if (segments.length > 0) await this.calls.run(this.calls.store.deleteMany(segments))
    this.garbage.splice(0, segments.length)
    if (when === "now" || ledger.isCheckpointUseful || ledger.isCheckpointDue(this.options().checkpointObjects))
      await this.checkpoint()
    if (this.isClosed || this.writer !== writer) return false
    const mayBeSealed = writer.isIdle && ledger.isSealCheckDue(this.shardsByName.values(), this.options().mergeAfterMs)
    if (!(ledger.hasDeletable || mayBeSealed) || (!this.isStale() && (await ledger.deleteUnused()))) return true
    // A writer with uploads in flight finds the seal by itself.
    if (writer.isIdle) this.sealed(writer.giveBack())
    return false
  }

  private checkpoint(): Promise<void> {
    const { ledger, writer } = this
    const states = () =>
      [...this.shardsByName.values()]
        .filter((shard) => shard.manifest.log === writer.log && shard.fault === undefined)
        .map((shard) => ({ shard, runs: shard.runsInLog() }))
        .filter(({ shard, runs }) => runs.length > 0 || shard.startOffset() > shard.manifest.startOffset)
        .map(({ shard, runs }) => [shard.manifest.claim, { startOffset: shard.startOffset(), runs }] as const)
    return ledger.checkpoint(() => (this.writer === writer ? states() : undefined))
  }

  // --- the log was ended by another owner

  sealed(entries: ReadonlyArray<Entry>): void {
    if (this.isClosed) {
      for (const { done } of entries) guard(() => done(closedError(), -1))
      return
    }
    this.reopenMs = reopenWaitMs({
      reopenMs: this.options().reopenMs,
      isArbitrated: this.hooks.sharing !== undefined,
      lastWaitMs: this.reopenMs,
      ageMs: this.hooks.now() - this.openedAtMs
    })
    this.writer = this.newWriter()
    this.wantSweep()
    for (const entry of entries) this.renewals.push(entry)
    this.calls.tell(
      Effect.logWarning("the log in the object store was ended: shards that no other node has taken go on in a new one")
    )
    void this.renewals.run(this.reopenMs)
  }

  // --- the end

  /** Stores what waits, if the store takes it in time, and ends the log, so that the next owner has little to read. */
  async close(timeoutMs: number): Promise<void> {
    this.isClosed = true
    const { writer } = this
    const end = Effect.promise(async () => {
      await this.renewals.drained()
      await this.calls.run(writer.idle)
      await this.checkpoint().catch(() => {})
      await putSeal(this.calls, writer.log, writer.committedEnd, writer.log)
    })
    await Effect.runPromise(Effect.timeoutOption(end, timeoutMs).pipe(Effect.catchCause(() => Effect.void)))
    this.calls.stop()
    for (const { done } of this.renewals.take()) guard(() => done(closedError(), -1))
    // An object whose put was not answered may be in the store, where the next owner finds it.
    for (const { done } of writer.giveBack()) guard(() => done(withUnknownOutcome(closedError()), -1))
  }
}

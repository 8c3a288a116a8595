/**
 * The object engine's heart: the shards that this node owns, and the log in which what they append gathers.
 *
 * Invariants
 * - A shard is owned by the log that its manifest names. Whoever takes it over ends that log first, then replaces the manifest.
 * - An owner whose log was ended, because another node took some shard of his, goes on in a new log with all that are still his.
 * - An object is removed only after what is stored says that nobody needs it.
 */
import { type ShardId, shardIdFromString, shardIdToString } from "@effectmq/schemas/ShardId"
import * as Timeouts from "@effectmq/schemas/limits/Timeouts"
import * as Effect from "effect/Effect"
import { keyProblem, type ObjectVersion, type PutCondition } from "../../ObjectStore.js"
import type { ReadOptions, ReadResult, ShardOptions } from "../../Shard.js"
import { type StorageError, withUnknownOutcome } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { guard } from "../guard.js"
import { BlockReader } from "./BlockReader.js"
import type { DiskCache } from "./DiskCache.js"
import { type Entry, type Group, type GroupHost, GroupWriter } from "./GroupWriter.js"
import { type ClaimStates, encodeCheckpoint, putSeal, takeOver } from "./LogRecovery.js"
import {
  firstManifest,
  isSameOwner,
  type Manifest,
  type Owner,
  readManifest,
  type StoredManifest,
  withKeyGeneration,
  writeManifest
} from "./Manifest.js"
import type { ObjectLogOptions } from "./ObjectLogOptions.js"
import {
  checkpointKey,
  isOfLog,
  logFolder,
  logObject,
  logOf,
  manifestFolder,
  manifestKey,
  objectKey,
  segmentsKey,
  shardOfManifest
} from "./ObjectNames.js"
import { ObjectShard, type ShardHost } from "./ObjectShard.js"
import { reopenWaitMs } from "./reopenWait.js"
import type { Run } from "./Run.js"
import { ShardReader } from "./ShardReader.js"
import { closedError, hasReason, type StoreCalls } from "./StoreCalls.js"

/** Of an engine whose store other nodes use too. */
export interface Sharing {
  readonly nodeId: number
  /** Asked before a shard is taken from another node. Fails where it is not this node's at this moment. */
  mayTake(id: ShardId): Effect.Effect<void, StorageError>
}

export interface ObjectLogHooks {
  readonly sharing: Sharing | undefined
  readonly now: () => number
  /** Numbers from 0 to 1, for names that nobody else has. */
  readonly random: () => number
  /** An object of the log was stored. */
  readonly stored: (bytes: number) => void
}

/** A log that was not written for so long is not written again: its seal, if it has one, is swept after a month. */
const idleMsMax = 7 * 24 * 60 * 60 * 1000
/** Manifests that are written at once where a log has to be opened anew. */
const claimsAtOnce = 16

export class ObjectLog implements ShardHost, GroupHost {
  readonly shardsByName = new Map<string, ObjectShard>()
  readonly blocks: BlockReader
  private readonly reader: ShardReader
  private readonly opening = new Map<string, Promise<ObjectShard>>()
  /** What logs that were ended held, by log. */
  private readonly endedLogs = new Map<string, Promise<ClaimStates>>()
  private writer: GroupWriter
  private lastClaim = 0
  private isClosed = false
  private trouble: StorageError | undefined
  private reopenMs = 0
  private openedAtMs = 0
  private writtenAtMs = 0
  /** How many runs of open shards lie in each object of the log. */
  private readonly runCountByNumber = new Map<number, number>()
  /** Objects of the log that hold nothing of an open shard. They go once the checkpoint is past them. */
  private emptyNumbers: Array<number> = []
  /** Segments that no manifest names any more. */
  private garbage: Array<string> = []
  private checkpointNext = 0
  private checkpointDue = 0
  private isCheckpointing = false
  /** Of the checkpoint: one that comes late must not replace a newer one. */
  private checkpointCondition: PutCondition = "absent"

  constructor(
    readonly calls: StoreCalls,
    readonly options: () => ObjectLogOptions,
    private readonly hooks: ObjectLogHooks,
    disk: DiskCache | undefined
  ) {
    this.blocks = new BlockReader(calls, () => options().cacheBytes, disk)
    this.reader = new ShardReader(this.blocks, () => options().readAheadBytes)
    this.writer = this.newWriter()
    this.writer.begin()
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

  private newWriter(): GroupWriter {
    const { now, random } = this.hooks
    const name = `${Math.floor(now()).toString(36)}-${Math.floor(random() * 2 ** 48).toString(36)}`
    this.openedAtMs = now()
    this.writtenAtMs = now()
    this.runCountByNumber.clear()
    this.emptyNumbers = []
    this.checkpointNext = 0
    this.checkpointCondition = "absent"
    this.checkpointDue = this.options().checkpointObjects
    return new GroupWriter(name, this.calls, this.options, this)
  }

  // --- appends

  refusal(sizeBytes: number): StorageError | undefined {
    if (this.isClosed) return closedError()
    const { gatheredBytesMax } = this.options()
    if (sizeBytes === 0 || this.writer.waitingBytes + sizeBytes <= gatheredBytesMax) return undefined
    const why = this.trouble === undefined ? "" : `; ${this.trouble.message}`
    return definiteError({ reason: "full", message: `${gatheredBytesMax} bytes wait to be stored${why}` })
  }

  isCongested(): boolean {
    return this.writer.waitingBytes * 2 > this.options().gatheredBytesMax
  }

  log(entry: Entry): void {
    if (this.writer.isIdle && this.hooks.now() - this.writtenAtMs > idleMsMax) this.sealed(this.writer.giveBack())
    this.writer.push(entry)
  }

  /** Why nothing is taken: only once no more can wait. */
  fault(): StorageError | undefined {
    if (this.isClosed) return closedError()
    return this.trouble !== undefined && this.isCongested() ? this.trouble : undefined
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
    const nowMs = this.hooks.now()
    this.writtenAtMs = nowMs
    let count = 0
    for (const { shard, batches, part } of group.parts) {
      if (part.run === undefined || shard.removed) continue
      shard.commit(part.run)
      shard.looseSinceMs ??= nowMs
      this.blocks.keep(shard.id, part.run, batches)
      count++
    }
    if (count > 0) this.runCountByNumber.set(group.number, count)
    else this.emptyNumbers.push(group.number)
    for (const { shard, baseOffset, done } of group.entries)
      guard(() => (shard.removed ? done(closedError(), -1) : done(undefined, baseOffset)))
    for (const { shard, part } of group.parts) {
      if (shard.removed) continue
      if (part.run !== undefined) shard.notify()
      shard.forgetBefore(part.startOffset)
    }
    this.hooks.stored(group.bytes.length)
    if (group.number >= this.checkpointDue) void this.checkpoint()
  }

  // --- reads

  read(shard: ObjectShard, fromOffset: number, options: ReadOptions): Promise<ReadResult> {
    return this.reader.read(shard, fromOffset, shard.committedOffset(), options)
  }

  offsetForTimestamp(shard: ObjectShard, timestampMs: number): Promise<number | undefined> {
    return this.reader.offsetForTimestamp(shard, timestampMs, shard.committedOffset())
  }

  // --- shards

  async list(): Promise<ReadonlyArray<ShardId>> {
    const ids: Array<ShardId> = []
    for (let after: string | undefined; ; ) {
      const page = await this.calls.run(this.calls.store.list(manifestFolder, { after }))
      for (const { key } of page.objects) {
        const id = shardOfManifest(key)
        if (id !== undefined) ids.push(id)
      }
      if (page.next === undefined) return ids
      after = page.next
    }
  }

  async open(id: ShardId, options: ShardOptions): Promise<ObjectShard> {
    const name = shardIdToString(id)
    if (this.isClosed) throw closedError()
    if (shardIdFromString(name) === undefined || keyProblem(manifestKey(id)) !== undefined)
      throw definiteError({ reason: "malformed", message: `invalid shard name: ${name}` })
    const known = this.shardsByName.get(name)
    if (known?.isReleased === true) {
      // Storing its manifest shows whether another node has had it.
      await this.store(known, () => known.nextManifest(known.runs))
      known.isReleased = false
    }
    // One that another owner has taken is taken back.
    const shard = known !== undefined && known.fault === undefined ? known : await this.openNow(name, id, options)
    shard.options = options
    return shard
  }

  private openNow(name: string, id: ShardId, options: ShardOptions): Promise<ObjectShard> {
    const known = this.opening.get(name)
    if (known !== undefined) return known
    const opening = this.claim(id, options).finally(() => this.opening.delete(name))
    this.opening.set(name, opening)
    return opening
  }

  /** Makes the shard this owner's, whoever had it. */
  private async claim(id: ShardId, options: ShardOptions): Promise<ObjectShard> {
    for (;;) {
      const found = await readManifest(this.calls, id)
      if (found?.manifest.keyGeneration !== undefined && options.cipher === undefined) {
        const message = `${shardIdToString(id)} is encrypted, and this node has no master key: see encryption.keyFile`
        throw definiteError({ reason: "unsupported", message })
      }
      const { sharing } = this.hooks
      // Between reading and replacing: a node that is given the shard after this answer makes the put fail, or comes after it.
      if (sharing !== undefined && found !== undefined && found.manifest.nodeId !== sharing.nodeId)
        await this.calls.run(sharing.mayTake(id))
      const { log } = this.writer
      const owner = { log, claim: ++this.lastClaim, nodeId: sharing?.nodeId }
      const claimed = found === undefined ? firstManifest(owner) : await this.inherit(found.manifest, owner)
      const manifest = withKeyGeneration(claimed, options.cipher?.generation)
      let version: ObjectVersion
      try {
        version = await writeManifest(this.calls, id, manifest, found === undefined ? "absent" : { version: found.version })
      } catch (error) {
        if (hasReason(error, "conflict")) continue
        throw error
      }
      // Ended meanwhile: what is appended now would be in no log that the manifest names.
      if (this.writer.log !== log) continue
      const shard = new ObjectShard(this, id, options, manifest, version)
      if (shard.runs.some(({ object }) => isOfLog(object))) shard.looseSinceMs = this.hooks.now()
      this.shardsByName.set(shardIdToString(id), shard)
      return shard
    }
  }

  /** The manifest before, and what the log of the owner before holds beyond it. */
  private async inherit(before: Manifest, owner: Owner): Promise<Manifest> {
    const state = before.log === owner.log ? undefined : (await this.endLog(before.log)).get(before.claim)
    const startOffset = Math.max(before.startOffset, state?.startOffset ?? 0)
    const newer = state?.runs.filter(({ firstOffset }) => firstOffset >= before.endOffset) ?? []
    return {
      ...before,
      ...owner,
      epoch: before.epoch + 1,
      revision: before.revision + 1,
      startOffset,
      // Where all was trimmed, no run is left to tell the end.
      endOffset: Math.max(startOffset, newer[newer.length - 1]?.endOffset ?? before.endOffset),
      runs: [...before.runs, ...newer].filter(({ endOffset }) => endOffset > startOffset)
    }
  }

  private endLog(log: string): Promise<ClaimStates> {
    const known = this.endedLogs.get(log)
    if (known !== undefined) return known
    const ended = takeOver(this.calls, log, this.writer.log)
    this.endedLogs.set(log, ended)
    ended.catch(() => this.endedLogs.delete(log))
    return ended
  }

  /**
   * Stores the shard's next manifest; false where `next` gives none, or where another owner has the shard by now.
   */
  store(shard: ObjectShard, next: () => Manifest | undefined): Promise<boolean> {
    return shard.inTurn(async () => {
      for (;;) {
        const manifest = shard.removed || shard.fault !== undefined ? undefined : next()
        if (manifest === undefined) return false
        let found: StoredManifest | undefined
        try {
          const version = await writeManifest(this.calls, shard.id, manifest, { version: shard.version })
          found = { manifest, version }
        } catch (error) {
          if (!hasReason(error, "conflict")) throw error
          found = await readManifest(this.calls, shard.id)
        }
        // Another manifest of this owner is one whose answer was lost.
        if (found === undefined || !(isSameOwner(found.manifest, manifest) || isSameOwner(found.manifest, shard.manifest))) {
          shard.fence()
          return false
        }
        shard.version = found.version
        if (found.manifest.revision !== manifest.revision || !isSameOwner(found.manifest, manifest)) continue
        shard.manifest = manifest
        return true
      }
    })
  }

  async remove(id: ShardId): Promise<void> {
    const name = shardIdToString(id)
    await this.opening.get(name)?.catch(() => {})
    const shard = this.shardsByName.get(name)
    this.shardsByName.delete(name)
    if (shard !== undefined) {
      shard.removed = true
      await shard.inTurn(() => Promise.resolve())
      this.countDown(shard.runs)
    }
    if (keyProblem(manifestKey(id)) !== undefined) return
    await this.calls.run(this.calls.store.deleteMany([manifestKey(id)]))
    for (;;) {
      const { objects, next } = await this.calls.run(this.calls.store.list(segmentsKey(id)))
      await this.calls.run(this.calls.store.deleteMany(objects.map(({ key }) => key)))
      if (next === undefined) return
    }
  }

  // --- what nobody needs any more

  release(shard: ObjectShard, runs: ReadonlyArray<Run>): void {
    // What another owner's manifest may name stays.
    if (shard.fault !== undefined) return
    this.countDown(runs)
    for (const { object } of runs) if (!isOfLog(object)) this.garbage.push(objectKey(shard.id, object))
  }

  /** Objects of the logs of others are swept: who else needs them is not known here. */
  private countDown(runs: ReadonlyArray<Run>): void {
    const { log } = this.writer
    for (const { object } of runs) {
      if (!isOfLog(object) || logOf(object) !== log) continue
      const number = Number(object.slice(log.length + 1))
      const count = (this.runCountByNumber.get(number) ?? 1) - 1
      if (count > 0) this.runCountByNumber.set(number, count)
      else {
        this.runCountByNumber.delete(number)
        this.emptyNumbers.push(number)
      }
    }
  }

  /** Removes what is not needed any more. */
  async collectGarbage(): Promise<void> {
    const { garbage, writer, checkpointNext } = this
    const numbers = this.emptyNumbers.filter((number) => number < checkpointNext)
    if (garbage.length + numbers.length === 0) return
    this.garbage = []
    this.emptyNumbers = this.emptyNumbers.filter((number) => number >= checkpointNext)
    const ofLog = numbers.map((number) => `${logFolder}${logObject(writer.log, number)}`)
    // What is left by a failure here is swept later.
    await this.calls.run(this.calls.store.deleteMany([...garbage, ...ofLog]))
  }

  /** Stores where whoever takes over begins to read the log. */
  async checkpoint(): Promise<void> {
    if (this.isCheckpointing) return
    this.isCheckpointing = true
    const { writer } = this
    const next = writer.committedEnd
    const states = [...this.shardsByName.values()]
      .filter((shard) => shard.manifest.log === writer.log && shard.fault === undefined)
      .map((shard) => ({ shard, runs: shard.runsInLog() }))
      .filter(({ shard, runs }) => runs.length > 0 || shard.startOffset() > shard.manifest.startOffset)
      .map(({ shard, runs }) => [shard.manifest.claim, { startOffset: shard.startOffset(), runs }] as const)
    const bytes = encodeCheckpoint(next, states)
    try {
      const version = await this.putCheckpoint(checkpointKey(writer.log), bytes)
      if (this.writer !== writer) return
      this.checkpointCondition = { version }
      this.checkpointNext = next
      // The more there is to say, the rarer.
      this.checkpointDue = next + Math.max(this.options().checkpointObjects, Math.ceil(bytes.length / 65536))
    } catch (error) {
      if (!this.calls.isStopped) this.troubled(error)
    } finally {
      this.isCheckpointing = false
    }
  }

  private async putCheckpoint(key: string, bytes: Buffer): Promise<ObjectVersion> {
    const { store } = this.calls
    try {
      return await this.calls.run(store.put(key, bytes, this.checkpointCondition))
    } catch (error) {
      if (!hasReason(error, "conflict")) throw error
      // Nobody else writes it: an answer was lost.
      const { version } = await this.calls.run(store.head(key))
      return this.calls.run(store.put(key, bytes, { version }))
    }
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
    const writer = this.newWriter()
    this.writer = writer
    for (const entry of entries) writer.push(entry)
    void this.goOn(writer)
  }

  private async goOn(writer: GroupWriter): Promise<void> {
    this.calls.tell(
      Effect.logWarning("the log in the object store was ended: shards that no other node has taken go on in a new one")
    )
    for (;;) {
      try {
        await this.calls.sleep(this.reopenMs)
        const left = [...this.shardsByName.values()].filter(
          ({ manifest, fault }) => manifest.log !== writer.log && fault === undefined
        )
        if (left.length === 0) break
        for (let at = 0; at < left.length; at += claimsAtOnce)
          await Promise.all(left.slice(at, at + claimsAtOnce).map((shard) => this.renew(shard, writer.log)))
      } catch (error) {
        if (this.calls.isStopped) return
        this.troubled(error)
        this.reopenMs = Math.max(this.reopenMs, this.options().reopenMs)
      }
    }
    writer.begin()
  }

  private renew(shard: ObjectShard, log: string): Promise<boolean> {
    const claim = ++this.lastClaim
    return this.store(shard, () => shard.nextManifest(shard.runs, { log, claim }))
  }

  // --- the end

  /** Stores what waits, if the store takes it in time, and ends the log, so that the next owner has little to read. */
  async close(timeoutMs: number): Promise<void> {
    this.isClosed = true
    const { writer } = this
    const end = Effect.promise(async () => {
      await this.calls.run(writer.idle)
      await this.checkpoint()
      await putSeal(this.calls, writer.log, writer.committedEnd, writer.log)
    })
    await Effect.runPromise(Timeouts.timeoutOption(end, timeoutMs).pipe(Effect.catchAllCause(() => Effect.void)))
    this.calls.stop()
    // An object whose put was not answered may be in the store, where the next owner finds it.
    for (const { done } of writer.giveBack()) guard(() => done(withUnknownOutcome(closedError()), -1))
  }
}

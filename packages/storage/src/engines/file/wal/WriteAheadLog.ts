/**
 * The one log that all shards of a node share, with group commit: what arrives while a sync runs is written and synced together
 * when it is done.
 *
 * Invariants
 * - One write and one sync at a time, and neither on the main thread. A sync covers the writes that ended before it began.
 * - Entries are written, and become durable, in the order of `append`. An entry that needs no sync is written even while a sync runs.
 * - Nothing is refused while a write or a sync runs, so the disk never sees an entry after its refusal.
 * - A failed sync, and a failed write other than for want of space, fences the log for good: it is never tried again.
 * - A write that found no space is taken back durably before anybody is told; only then may the log be used again.
 */
import type { DiskService } from "../../../disk/Disk.js"
import type { Commit } from "../../../disk/Commit.js"
import { CommitThread } from "../../../disk/CommitThread.js"
import { type DiskWrite, sizeBytesOf, writeLater } from "../../../disk/DiskWrite.js"
import type { StorageError } from "../../../StorageError.js"
import { definiteError } from "../../../WriteOutcome.js"
import { GroupEncoder } from "./GroupEncoder.js"
import { isNoSpace } from "../../../disk/StorageFailure.js"
import { type WalFile, type WalFiles, witnessRecordOf } from "./WalFiles.js"
import { frameHeaderSizeBytes, frameSizeBytes, walHeaderSizeBytes } from "./WalFrame.js"
import type { WalEntry, WalOwner } from "./WalOwner.js"

export interface WriteAheadLogOptions {
  /** A group is written when it has grown to this. */
  readonly groupBytesMax: number
  readonly syncIntervalMs: number
}

/** The most entries that are written before other work gets a turn. While the log waits for a file, 100,000 small ones can gather. */
const entriesPerTurnMax = 8192
/** An entry with `canWait` waits as long as the last sync took, within these bounds. */
const sharingWaitMsMin = 20
const sharingWaitMsMax = 500
/** The next frame makes a mark needless, so a mark is written only after this much silence. */
const markDelayMs = 10
/** If syncs are shorter, waking the main thread between a write and its sync costs more than it gains. */
const reportedSyncMsMin = 1

const needsSyncNow = ({ canWait, durability }: WalEntry): boolean => durability === "fsync" && !canWait
const needsNoSync = ({ durability }: WalEntry): boolean => durability !== "fsync"

export class WriteAheadLog<E extends WalEntry> {
  /** Why the log takes nothing: `full` can end, `fenced` and `closed` cannot. */
  error: StorageError | undefined
  gatheredBytes = 0
  #gathered: Array<E> = []
  /** Some gathered entry needs no sync, so it should not wait for the sync that runs. */
  #isWriteWanted = false
  /** The entries that are written, or may be, and wait for a sync. */
  #unsynced: Array<E> = []
  /** A file is being changed, made or repaired. */
  #busy = false
  #isWriting = false
  #isSyncing = false
  #pauses = 0
  #scheduled = false
  #isSyncWanted = false
  /** The next sync must also cover the entries that were acknowledged without one. */
  #syncDue = false
  #lastSyncMs = 0
  /** No frame says yet how far the file is synced. */
  #lacksMark = false
  /** A frame may refer to a batch that was acknowledged without a sync, and no later frame says that this batch is synced. */
  #hasUnprovenReferences = false
  #isMarkDue = false
  #isDraining = false
  /** A write that has found no space, and is taken back once the entries before it are synced. */
  #refusedWrite: { readonly group: ReadonlyArray<E>; readonly cause: unknown } | undefined
  /** Fences the log when the running calls have ended. */
  #fault: { readonly cause: unknown } | undefined
  #sharingTimer: NodeJS.Timeout | undefined
  #markTimer: NodeJS.Timeout | undefined
  #timer: NodeJS.Timeout | undefined
  #syncIntervalMs: number
  /** Takes the cause if the checkpoint that the log waits for has found no space. */
  #wakeRoll: ((noSpace?: unknown) => void) | undefined
  #wakeClose: (() => void) | undefined
  #resuming: Promise<void> | undefined
  readonly #afterWrite: Array<() => void> = []
  readonly #encoder: GroupEncoder<E>
  readonly #commits: CommitThread
  readonly #pumpTask = () => {
    this.#scheduled = false
    this.#pump()
  }

  constructor(
    readonly disk: DiskService,
    readonly files: WalFiles,
    readonly options: WriteAheadLogOptions,
    readonly owner: WalOwner<E>
  ) {
    this.#syncIntervalMs = options.syncIntervalMs
    this.#encoder = new GroupEncoder(owner, options.groupBytesMax)
    this.#commits = new CommitThread(disk, options.groupBytesMax + walHeaderSizeBytes)
  }

  /** The newest file whose place in the sequence is durable: where a catalog made now lets the log begin. */
  get cutSequence(): number {
    const current = this.files.current
    return current !== undefined && current.durable > 0 ? current.sequence : this.files.last.sequence
  }

  /** Nothing is written until there is another file. */
  get isWaiting(): boolean {
    return this.#wakeRoll !== undefined
  }

  /** Adds an entry to the next group. The caller has looked at `error`. */
  append(entry: E): void {
    this.#gathered.push(entry)
    this.gatheredBytes += frameSizeBytes(entry.payload.length)
    this.#isWriteWanted ||= needsNoSync(entry)
    if (!this.#busy && (this.#isWriteWanted || !this.#isSyncing)) this.#pumpLater()
  }

  /** Accepts entries but writes none until the returned function is called. An entry whose write has begun can still complete. */
  pause(): () => void {
    this.#pauses++
    return () => {
      this.#pauses--
      this.#pumpLater()
    }
  }

  /** Resolves when the write that is running has ended. */
  async writeEnded(): Promise<void> {
    if (this.#isWriting) await new Promise<void>((resolve) => this.#afterWrite.push(resolve))
  }

  #pumpLater(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    setImmediate(this.#pumpTask)
  }

  #pump(): void {
    if (this.#busy || this.#isWriting || this.error !== undefined) return
    const mayWrite = this.#gathered.length > 0 && this.#pauses === 0
    if (this.#isSyncing) {
      if (mayWrite && this.#isWriteWanted && this.#fault === undefined && this.#refusedWrite === undefined) this.#writeGroup()
    } else if (this.#fault !== undefined) this.#fence(this.#fault.cause)
    else if (this.#refusedWrite !== undefined) this.#whenSynced(() => this.#undoWrite())
    else if (mayWrite) this.#writeGroup()
    else if (this.#needsSync) this.#sync()
    else if (this.#pauses > 0) return
    else if (this.#lacksMark && (this.#isMarkDue || this.#isDraining)) this.#mark()
    else this.#wakeClose?.()
  }

  get #needsSync(): boolean {
    const { current } = this.files
    if (this.#unsynced.length > 0) return this.#isSyncWanted || this.#syncDue || this.#isDraining
    return this.#syncDue && current !== undefined && (current.durable < current.position || !this.owner.areReferencesSynced)
  }

  /** Begins work that needs the log for itself, or the sync that must precede that work. */
  #whenSynced(work: () => Promise<void>): void {
    if (this.#isSyncing) return
    if (this.#unsynced.length > 0) return this.#sync()
    this.#busy = true
    void work()
  }

  #writeGroup(): void {
    const { current } = this.files
    let count = 0
    const headerBytes = current?.position === 0 ? walHeaderSizeBytes : 0
    let bytes = headerBytes
    const bytesMax = Math.min(this.options.groupBytesMax, (current?.sizeBytes ?? 0) - walHeaderSizeBytes)
    while (count < this.#gathered.length && count < entriesPerTurnMax) {
      const size = frameSizeBytes(this.#gathered[count].payload.length)
      if (count > 0 && bytes + size > bytesMax) break
      bytes += size
      count++
    }
    if (current === undefined || current.sealed || current.position + current.referencedBytes + bytes > current.sizeBytes)
      return this.#whenSynced(() => this.#roll(frameSizeBytes(this.#gathered[0].payload.length)))
    const group = this.#gathered.splice(0, count)
    this.#isWriteWanted &&= this.#gathered.length > 0
    this.#write(group, current, (writtenBytes) => {
      this.gatheredBytes -= bytes - headerBytes
      current.position += writtenBytes
      current.referencedBytes += bytes - writtenBytes
    })
  }

  #write(group: ReadonlyArray<E>, current: WalFile, advance: (writtenBytes: number) => void): void {
    this.#isWriting = true
    this.#lacksMark = false
    let write: DiskWrite
    const written = (error?: unknown) => {
      if (error === undefined) advance(sizeBytesOf(write))
      this.#written(group, error)
    }
    try {
      write = this.#encoder.encode(group, current)
    } catch (error) {
      return void Promise.allSettled([this.owner.writeReferenced()]).then(() => written(error))
    }
    const referenced = this.owner.writeReferenced()
    if (referenced !== undefined) {
      const writeFrames = (areWritten: boolean) =>
        areWritten ? writeLater(this.disk, write).then(() => written(), written) : this.#write(group, current, advance)
      referenced.then(writeFrames, written)
    } else if (!this.#isSyncing && this.owner.areReferencesSynced && (this.#isSyncWanted || group.some(needsSyncNow)))
      this.#sync({ write, written, reportsWrite: this.#lastSyncMs >= reportedSyncMsMin || group.some(needsNoSync) }, group)
    else writeLater(this.disk, write).then(() => written(), written)
  }

  #written(group: ReadonlyArray<E>, error: unknown): void {
    if (isNoSpace(error)) this.#refusedWrite = { group, cause: error }
    else if (error !== undefined || this.#fault !== undefined) {
      this.#fault ??= { cause: error }
      for (const entry of group) this.#unsynced.push(entry)
    } else {
      const stored = group.filter(needsNoSync)
      this.#hasUnprovenReferences ||= stored.length > 0 && !this.owner.areReferencesSynced
      this.#syncDue ||= this.#isDraining && stored.length > 0
      for (const entry of group) if (!needsNoSync(entry)) this.#unsynced.push(entry)
      if (this.#timer === undefined && stored.some((entry) => entry.durability === "interval")) this.#syncLater()
      if (group.some(needsSyncNow)) this.#isSyncWanted = true
      else if (stored.length < group.length) this.#shareSync()
      if (stored.length > 0) this.owner.stored(stored)
      // A steady flow of writes must not put off the sync.
      if (!this.#isSyncing && this.#fault === undefined && this.#needsSync) this.#sync()
    }
    this.#endWrite()
  }

  #endWrite(): void {
    this.#isWriting = false
    for (const resolve of this.#afterWrite.splice(0)) resolve()
    this.#pump()
  }

  #shareSync(): void {
    const expire = () => {
      this.#sharingTimer = undefined
      this.#isSyncWanted = this.#unsynced.length > 0
      this.#pump()
    }
    this.#sharingTimer ??= setTimeout(expire, Math.min(Math.max(this.#lastSyncMs, sharingWaitMsMin), sharingWaitMsMax))
  }

  /** How late a sync may be from now on, of what waits for one too. */
  set syncIntervalMs(value: number) {
    this.#syncIntervalMs = value
    if (this.#timer !== undefined) this.#syncLater()
  }

  #syncLater(): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => {
      this.#timer = undefined
      this.#syncDue = true
      this.#pump()
    }, this.#syncIntervalMs)
  }

  /** Syncs all that is written. If the write of a group is given, the same commit begins with it. */
  #sync(first?: Pick<Commit, "write" | "written" | "reportsWrite">, group: ReadonlyArray<E> = []): void {
    const current = this.files.current as WalFile
    const { witness } = this.files.options
    const position = current.position + (first?.write === undefined ? 0 : sizeBytesOf(first.write))
    const count = group.reduce((sum, entry) => sum + (needsNoSync(entry) ? 0 : 1), this.#unsynced.length)
    const startMs = performance.now()
    this.#isSyncing = true
    const otherSync = this.owner.areReferencesSynced
      ? undefined
      : this.owner.syncReferenced(this.#syncDue ? "all" : [...this.#unsynced])
    this.#syncDue = false
    const record = witness.nextWrite(witnessRecordOf(current, position))
    const ended = () => {
      this.#isSyncing = false
      this.#pump()
    }
    this.#commits.run({ ...first, file: current.file, otherSync, witness: record }).then(
      async ({ isSynced, witnessError }) => {
        if (!isSynced) return ended()
        const bytes = position - current.durable
        current.durable = position
        if (record !== undefined) witness.written(witnessError)
        this.#lastSyncMs = performance.now() - startMs
        if (this.#hasUnprovenReferences && this.owner.areReferencesSynced) await this.#proveReferences()
        const synced = this.#unsynced.splice(0, count)
        if (this.#unsynced.length === 0) this.#sharingTimer = void clearTimeout(this.#sharingTimer)
        this.#isSyncWanted = this.#unsynced.some(needsSyncNow) || (this.#unsynced.length > 0 && this.#sharingTimer === undefined)
        this.owner.synced(this.#lastSyncMs / 1000, bytes)
        this.owner.stored(synced)
        this.#markLater()
        ended()
      },
      (cause) => {
        this.#fault ??= { cause }
        ended()
      }
    )
  }

  /** The witness does not cover such batches. Without a later frame, a start would take damage in one of them for a power loss. */
  async #proveReferences(): Promise<void> {
    await this.writeEnded()
    this.#hasUnprovenReferences = !this.owner.areReferencesSynced
    if (!this.#isWriting && this.#fault === undefined && this.#refusedWrite === undefined) this.#mark()
    await this.writeEnded()
  }

  #markLater(): void {
    this.#lacksMark = true
    this.#isMarkDue = false
    if (this.#isDraining) return
    this.#markTimer ??= setTimeout(() => {
      this.#markTimer = undefined
      this.#isMarkDue = true
      this.#pump()
    }, markDelayMs)
  }

  /** Notes in the file, without a sync, how far it is durable. */
  #mark(): void {
    const current = this.files.current as WalFile
    this.#lacksMark = false
    if (current.sealed || current.position === 0 || current.position + frameHeaderSizeBytes > current.sizeBytes)
      return this.#pump()
    this.#isWriting = true
    const ended = (cause?: unknown) => {
      if (cause === undefined) current.position += frameHeaderSizeBytes
      // Without space the next frame takes its place; a mark is shorter than any.
      else if (!isNoSpace(cause)) this.#fault ??= { cause }
      this.#endWrite()
    }
    writeLater(this.disk, this.#encoder.encodeMark(current)).then(() => ended(), ended)
  }

  /** Goes on in another file that can take a frame of this size; waits for one where there are as many as may be. */
  async #roll(frameBytes: number): Promise<void> {
    const files = this.files
    try {
      const current = files.current
      // A small file may be left before anything is written to it. Without a header it would be a gap in the sequence.
      if (current?.position === 0) await files.writeHeader()
      if (current !== undefined && current.durable < current.position) {
        await this.disk.sync(current.file)
        current.durable = current.position
      }
      while (!files.hasSpare(frameBytes) && this.error === undefined) {
        if (files.mayGrow) await files.prepare().catch((cause) => files.prepareSmall(frameBytes, cause))
        else {
          const woken = new Promise<unknown>((resolve) => (this.#wakeRoll = resolve))
          this.owner.rolled()
          const noSpace = await woken
          this.#wakeRoll = undefined
          if (noSpace !== undefined && !files.hasSpare(frameBytes)) await files.prepareSmall(frameBytes, noSpace)
        }
      }
      if (this.error !== undefined) {
        this.#busy = false
        this.#wakeClose?.()
        return
      }
      files.advance(frameBytes)
    } catch (error) {
      if (isNoSpace(error) && this.error === undefined) this.#full([], error)
      else this.#fence(error)
      return
    }
    this.#busy = false
    this.owner.rolled()
    this.prepareSpare()
    this.#pump()
  }

  /** Makes a spare file beside other work, where there is none and one may be. */
  prepareSpare(): void {
    if (this.files.hasSpare() || !this.files.mayGrow || this.error !== undefined) return
    this.files.prepare().then(
      () => this.#wakeRoll?.(),
      (error) => {
        // Want of space is told when the file is needed.
        if (!isNoSpace(error)) this.fence(error)
      }
    )
  }

  async #undoWrite(): Promise<void> {
    const { cause, group } = this.#refusedWrite as { group: ReadonlyArray<E>; cause: unknown }
    this.#refusedWrite = undefined
    try {
      await this.files.undoWrite()
    } catch (undoError) {
      return this.#fence(undoError, group)
    }
    this.#full(group, cause)
  }

  #full(group: ReadonlyArray<E>, cause: unknown): void {
    const why = cause instanceof Error ? `: ${cause.message}` : ""
    this.#refuse(group, definiteError({ reason: "full", message: `${this.files.needs}${why}`, cause, isDeviceFault: true }))
  }

  #fence(cause: unknown, group: ReadonlyArray<E> = []): void {
    if (this.#finalError !== undefined && group.length === 0) return
    const why = cause instanceof Error ? ` (${cause.message})` : ""
    const message = `a write or sync of the log failed${why}; it rejects writes until the node is restarted`
    this.#refuse(group, definiteError({ reason: "fenced", message, cause, isDeviceFault: true }))
  }

  get #finalError(): StorageError | undefined {
    return this.error?.reason === "full" ? undefined : this.error
  }

  #refuse(group: ReadonlyArray<E>, newError: StorageError): void {
    // The log may have been fenced from outside while a write was taken back.
    const error = this.#finalError ?? newError
    const entries = [...this.#unsynced.splice(0), ...(this.#refusedWrite?.group ?? []), ...group, ...this.#gathered]
    this.#refusedWrite = undefined
    this.error = error
    this.#gathered = []
    this.gatheredBytes = 0
    this.#busy = false
    this.#wakeRoll?.()
    const kept = this.owner.refused(entries, error)
    if (error.reason === "full") {
      this.#gathered = [...kept, ...this.#gathered]
      for (const entry of kept) this.gatheredBytes += frameSizeBytes(entry.payload.length)
    }
    this.#wakeClose?.()
  }

  /** Fences the log from outside: something else that must be durable could not be made so. */
  fence(cause: unknown): void {
    if (this.#isSyncing || this.#isWriting) this.#fault ??= { cause }
    else this.#fence(cause)
  }

  /** Takes nothing until `resume`. Only before the first append. */
  suspend(cause: unknown): void {
    this.#full([], cause)
  }

  /** Says that writing behind finds no space; where the log waits for a file, it is full unless it gets a small one. */
  noSpace(cause: unknown): void {
    if (this.error === undefined) this.#wakeRoll?.(cause)
  }

  /** Makes spares of the files before `sequence`, whose content is safe elsewhere. */
  async release(sequence: number): Promise<void> {
    this.files.release(sequence)
    await this.files.removals
    if (!this.files.isHeld) this.#wakeRoll?.()
  }

  /** Tries to take entries again after the log was full. */
  resume(): Promise<void> {
    return (this.#resuming ??= this.#resume().finally(() => (this.#resuming = undefined)))
  }

  async #resume(): Promise<void> {
    if (this.error?.reason !== "full" || this.#busy) return
    const { error: full, files } = this
    const { current } = files
    const fits = current !== undefined && !current.sealed && current.position === 0
    if (!fits && !files.hasSpare()) {
      this.#busy = true
      try {
        await (files.mayGrow ? files.prepare() : Promise.reject(full)).catch((cause) => files.prepareSmall(0, cause))
      } catch (error) {
        this.#busy = false
        if (!isNoSpace(error)) this.#fence(error)
        return
      }
      this.#busy = false
    }
    if (this.error?.reason !== "full") return
    this.error = undefined
    this.#pump()
  }

  /** Writes and syncs what is gathered. Only the owner that closes the log may call it. */
  async drain(): Promise<void> {
    for (const timer of [this.#timer, this.#sharingTimer, this.#markTimer]) clearTimeout(timer)
    this.#syncDue = this.#isDraining = true
    if (this.error === undefined) {
      const idle = new Promise<void>((resolve) => (this.#wakeClose = resolve))
      this.#pump()
      await idle
    }
  }

  /** Writes and syncs what is gathered, then takes no more. */
  async close(): Promise<void> {
    if (this.error === undefined) await this.drain()
    this.error = this.#finalError ?? definiteError({ reason: "closed", message: "the storage engine was closed" })
    await this.#resuming
    await this.#commits.close()
    await this.files.close()
  }
}

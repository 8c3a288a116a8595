/**
 * The file engine without Effect: shards over one write-ahead log, written behind into segments.
 *
 * Invariants
 * - Offsets are given in memory, become durable in log order, and are rolled back when the log refuses them.
 * - Only synced segments are named by the catalog, and log files are released only after the catalog that makes them needless.
 * - After a failed write or sync (other than for want of space) nothing is written any more; reads go on.
 */
import { join } from "node:path"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { shardIdFromString, shardIdToString } from "@effectmq/schemas/ShardId"
import { finishInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { DiskService } from "../../disk/Disk.js"
import { inFlightBytesFor, type Reserve } from "../../disk/DiskReserve.js"
import type { ShardOptions } from "../../Shard.js"
import { StorageError, withUnknownOutcome } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { guard } from "../../shards/guard.js"
import { CarriedTails } from "./checkpoints/CarriedTails.js"
import type { Cut } from "./checkpoints/Catalog.js"
import { CatalogSaver } from "./checkpoints/CatalogSaver.js"
import { chooseCarried } from "./checkpoints/chooseCarried.js"
import { CleaningCandidates } from "./cleaning/CleaningCandidates.js"
import { cleanShard } from "./cleaning/cleanShard.js"
import { Compaction } from "./cleaning/Compaction.js"
import { DiscardedSegments } from "./segments/DiscardedSegments.js"
import { FileHandles } from "./segments/FileHandles.js"
import type { FileLogHooks, FileLogOptions } from "./FileLogOptions.js"
import { FileShard, LogEntry, type ShardHost } from "./FileShard.js"
import { FrameChoice } from "./wal/FrameChoice.js"
import { LargeBatches } from "./wal/LargeBatches.js"
import { ReadAhead } from "./segments/ReadAhead.js"
import type { Segment } from "./segments/Segment.js"
import { SegmentAudit } from "./recovery/SegmentAudit.js"
import { SegmentReader } from "./segments/SegmentReader.js"
import { SegmentTables } from "./segments/SegmentTables.js"
import { SegmentWriter } from "./segments/SegmentWriter.js"
import type { ShardsSnapshot } from "./checkpoints/ShardsSnapshot.js"
import { isNoSpace } from "../../disk/StorageFailure.js"
import { storeReferenced } from "./checkpoints/storeReferenced.js"
import type { WalFiles } from "./wal/WalFiles.js"
import { type FrameFields, frameKind, frameSizeBytes } from "./wal/WalFrame.js"
import type { WalOwner } from "./wal/WalOwner.js"
import { WriteAheadLog } from "./wal/WriteAheadLog.js"
import { WriteBehind } from "./checkpoints/WriteBehind.js"

const noBytes = new Uint8Array(0)
const referenceTicksMax = 5
const smallBatchBytesMax = 32 * 1024

export class FileLog implements ShardHost, WalOwner<LogEntry> {
  readonly shardsByName = new LargeMap<string, FileShard>()
  readonly shardsByNumber = new Map<number, FileShard>()
  readonly snapshots = new Set<ShardsSnapshot>()
  readonly tails = { sizeBytes: 0 }
  readonly cleanings = { count: 0 }
  readonly candidates: CleaningCandidates = new CleaningCandidates(this, this.shardsByNumber)
  readonly wal: WriteAheadLog<LogEntry>
  readonly tables: SegmentTables
  readonly reader: SegmentReader
  readonly readAhead: ReadAhead
  readonly writeBehind: WriteBehind
  readonly batchBytesMax: number
  readonly reserve: Reserve | undefined
  nextShardNumber = 1
  /** Where the log begins that the catalog on disk needs. */
  walSequence = 1
  readonly frames: FrameChoice
  cuts: ReadonlyArray<Cut> = []
  readonly large: LargeBatches
  readonly handles: FileHandles
  readonly #writer: SegmentWriter
  readonly #compactionWriter: SegmentWriter
  readonly compaction: Compaction
  readonly segmentsDirectory: string
  readonly audit: SegmentAudit = new SegmentAudit(this)
  readonly carried = new CarriedTails(this)
  readonly #discarded = new DiscardedSegments(this)
  readonly #catalog: CatalogSaver
  #checkpoint: Promise<void> | undefined
  #checkpointAgain = false
  #flushesAll = false
  #flushing: Promise<unknown> = Promise.resolve()
  #cleaning: Promise<unknown> = Promise.resolve()
  #ticks = 0
  #retryCheckpoint = false
  /** Once it is false, it stays false. So a true result also says that no earlier step was skipped. */
  readonly #goOn = () => this.wal.error === undefined || this.wal.error.reason === "full"

  constructor(
    readonly disk: DiskService,
    readonly options: FileLogOptions,
    readonly files: WalFiles,
    readonly hooks: FileLogHooks
  ) {
    this.reserve = files.options.reserve
    this.segmentsDirectory = join(options.directory, "segments")
    this.handles = new FileHandles(disk, options.openFilesMax)
    this.tables = new SegmentTables(disk, this.handles, this.segmentsDirectory, options.tablesMax, hooks.budget)
    this.reader = new SegmentReader(this.tables)
    this.readAhead = new ReadAhead(this.reader, hooks.budget)
    this.large = new LargeBatches(disk, this.handles, this.segmentsDirectory)
    const newWriter = () =>
      new SegmentWriter(disk, this.handles, this.segmentsDirectory, this.tables, this.large, (all) => this.#storeJournals(all))
    this.#writer = newWriter()
    this.#compactionWriter = newWriter()
    this.#catalog = new CatalogSaver(this, {
      discarded: this.#discarded,
      writers: [this.#writer, this.#compactionWriter],
      goOn: this.#goOn,
      durably: (run) => this.#durably(run)
    })
    this.wal = new WriteAheadLog<LogEntry>(disk, files, options, this)
    this.writeBehind = new WriteBehind(this.#writer, { ...options, now: hooks.now }, this.#goOn, () => this.wal.isWaiting)
    const compactionOptions = { ...options, segmentBytes: options.compactSegmentBytes, now: hooks.now }
    this.compaction = new Compaction(this.#compactionWriter, this.tables, compactionOptions, this.#goOn)
    this.batchBytesMax = options.batchBytesMax
    this.frames = new FrameChoice({
      large: this.large,
      largeBatchBytes: options.largeBatchBytes,
      segmentBytes: (shard) => this.writeBehind.segmentBytes(shard)
    })
  }

  /** From now on: a sync that waits, and a segment that grows, follow as well. */
  configure(options: Pick<FileLogOptions, "syncIntervalMs" | "segmentBytes">): void {
    this.wal.syncIntervalMs = options.syncIntervalMs
    this.writeBehind.options.segmentBytes = options.segmentBytes
  }

  /** The log has been replayed, with these new cuts. From now on catalogs are saved. */
  recovered(cuts: ReadonlyArray<Cut>): Promise<void> {
    if (cuts.length > 0) this.cuts = [...this.cuts, ...cuts]
    return this.#catalog.begin({ hasNewCuts: cuts.length > 0 })
  }

  refusal(batchBytes = 0): StorageError | undefined {
    if (this.wal.error !== undefined) return this.wal.error
    // If the log accepted the batch, it would refuse all waiting entries with it, including the small ones that free space.
    if (batchBytes > smallBatchBytesMax && this.files.lacksRoomFor(frameSizeBytes(batchBytes)))
      return definiteError({ reason: "full", message: this.files.needs, isDeviceFault: true })
    const bytesMax = this.options.gatheredBytesMax
    if (this.wal.gatheredBytes < bytesMax) return undefined
    return definiteError({ reason: "full", message: `${bytesMax} bytes wait to be written already` })
  }

  /** A quarter of what may wait is enough to keep the disk at work. */
  isCongested(): boolean {
    const { gatheredBytes } = this.wal
    if (this.reserve !== undefined && gatheredBytes > inFlightBytesFor(this.reserve.roomBytes)) return true
    return gatheredBytes * 4 > this.options.gatheredBytesMax
  }

  log(entry: LogEntry): void {
    this.candidates.changed(entry.shard)
    this.wal.append(entry)
    this.reserve?.accepted(entry.payload.length)
  }

  dirty(shard: FileShard): void {
    shard.tailSinceMs = this.hooks.now()
    this.writeBehind.dirty.add(shard)
  }

  /** The shard of that name, made where it is not. Throws `StorageError`. */
  open(id: ShardId, options: ShardOptions): FileShard {
    const name = shardIdToString(id)
    const known = this.shardsByName.get(name)
    if (known !== undefined) {
      known.options = options
      known.isAbandoned = false
      this.candidates.changed(known)
      this.cleanings.count++
      return known
    }
    if (shardIdFromString(name) === undefined)
      throw definiteError({ reason: "malformed", message: `invalid shard name: ${name}` })
    if (!this.#goOn()) throw this.wal.error as StorageError
    const shard = this.add(id, this.nextShardNumber, options, name)
    // Whatever is appended to it comes later in the log: there is nothing to wait for.
    this.log(new LogEntry(frameKind.created, shard, Buffer.from(name), "os", 0, 0, undefined))
    return shard
  }

  add(id: ShardId, number: number, options: ShardOptions, name: string): FileShard {
    const shard = new FileShard(this, id, number, options, name)
    this.shardsByName.set(shard.name, shard)
    this.shardsByNumber.set(number, shard)
    this.nextShardNumber = Math.max(this.nextShardNumber, number + 1)
    return shard
  }

  /** Removes a shard; resolves when that is durable. */
  remove(id: ShardId): Promise<void> {
    return new Promise((resolve, reject) => {
      const shard = this.shardsByName.get(shardIdToString(id))
      if (shard === undefined) return resolve()
      if (!this.#goOn()) return reject(this.wal.error)
      this.forget(shard)
      const done = (error: StorageError | undefined) =>
        error === undefined || error.reason === "full" ? resolve() : reject(error)
      this.log(new LogEntry(frameKind.removed, shard, noBytes, "fsync", 0, 0, done))
      if (this.wal.error !== undefined) resolve()
    })
  }

  forget(shard: FileShard): void {
    shard.beforeChange()
    shard.removed = true
    this.shardsByName.delete(shard.name)
    this.shardsByNumber.delete(shard.number)
    this.writeBehind.dirty.delete(shard)
    this.candidates.changed(shard)
    shard.tail.close()
    this.discard(shard.segments)
    shard.segments = []
  }

  // What the write-ahead log asks and tells

  frameOf(entry: LogEntry, position: number): FrameFields {
    return this.frames.frameOf(entry, position)
  }

  get areReferencesSynced(): boolean {
    return this.large.isSynced
  }

  writeReferenced(): Promise<boolean> | undefined {
    return this.frames.writeReferenced()
  }

  syncReferenced(entries: ReadonlyArray<LogEntry> | "all"): Promise<void> {
    const isAlone = entries !== "all" && entries.every(({ syncsAlone }) => syncsAlone)
    return this.large.sync(isAlone ? entries.map(({ shard }) => shard) : "all")
  }

  stored(entries: ReadonlyArray<LogEntry>): void {
    const nowMs = performance.now()
    for (const entry of entries) {
      if (entry.kind !== frameKind.batch) continue
      this.hooks.appended((nowMs - entry.appendedAtMs) / 1000)
      entry.shard.committed = entry.endOffset
      if (entry.durability === "fsync") entry.shard.unsynced--
    }
    for (const entry of entries) {
      const done = entry.done
      if (done !== undefined) guard(() => done(undefined, entry.baseOffset))
    }
    for (const { kind, shard } of entries) if (kind === frameKind.batch) shard.notify()
  }

  refused(entries: ReadonlyArray<LogEntry>, error: StorageError): Array<LogEntry> {
    const kept: Array<LogEntry> = []
    this.frames.repeated.clear()
    this.large.rollBack(new Set(entries.map((entry) => entry.shard)))
    for (const entry of entries) {
      if (entry.kind === frameKind.batch) entry.shard.rollBack()
      // Whoever waits for one of these is told now; the log has it when there is space again.
      else kept.push(new LogEntry(entry.kind, entry.shard, entry.payload, entry.durability, 0, 0, undefined))
    }
    // What was written before a failed sync may be found at the next start.
    const failure = error.reason === "fenced" ? withUnknownOutcome(error) : error
    for (const { done } of entries) if (done !== undefined) guard(() => done(failure, -1))
    return kept
  }

  rolled(): void {
    void this.checkpoint()
  }

  synced(seconds: number, bytes: number): void {
    this.hooks.synced(seconds, bytes)
  }

  /** A copy of the log is being made. */
  get isCopied(): boolean {
    return this.#discarded.isHeld
  }

  /** Files of segments stay until the answer is called, whatever becomes of the segments. */
  holdSegments(): () => Promise<void> {
    const release = this.#discarded.hold()
    // The directory may be another process's by now, which removes what it does not need.
    return () => release(this.#goOn)
  }

  // Checkpoints and the catalog

  /** Writes everything behind and releases the log files before. With `segments`, no tail is carried. Never rejects. */
  checkpoint(into?: "segments"): Promise<void> {
    this.#flushesAll ||= into === "segments"
    this.#checkpointAgain = true
    this.#checkpoint ??= this.#checkpoints().finally(() => {
      this.#checkpoint = undefined
      // Wanted again while the last one ended: whoever wants it may be waiting.
      if (this.#checkpointAgain && this.#goOn()) void this.checkpoint()
    })
    return this.#checkpoint
  }

  async #checkpoints(): Promise<void> {
    while (this.#checkpointAgain && this.#goOn()) {
      this.#checkpointAgain = false
      // The header of a file that has just been begun is usually durable by the time the tails are.
      const [begun, flushesAll] = [this.files.current?.sequence ?? this.wal.cutSequence, this.#flushesAll]
      this.#flushesAll = false
      const done = await this.#durably(async () => {
        await this.#exclusively(() => this.#storeTails(flushesAll))
        if (!this.#goOn()) return
        this.walSequence = Math.max(this.walSequence, Math.min(begun, this.wal.cutSequence))
        await this.#catalog.save()
        // A log that was fenced or closed meanwhile may have saved no catalog.
        if (this.#goOn()) await this.wal.release(this.walSequence)
      })
      this.#retryCheckpoint = !done
    }
  }

  async #storeTails(flushesAll: boolean): Promise<void> {
    const mayCarry = (shard: FileShard) => !flushesAll && shard.options.syncsAlone !== true && !this.large.hasFiles(shard)
    const choice = await finishInSteps("storage.file-log", chooseCarried([...this.writeBehind.dirty], mayCarry, this.options))
    await this.writeBehind.flushAll(choice.flushed)
    if (this.#goOn()) await this.carried.store(choice)
  }

  /** Flushing, sealing and dropping what grows take turns. */
  #exclusively<A>(run: () => Promise<A>): Promise<A> {
    const result = this.#flushing.then(run)
    this.#flushing = result.catch(() => undefined)
    return result
  }

  /** Runs what must end durably: want of space is told by false, anything else fences the log. */
  async #durably(run: () => Promise<void>): Promise<boolean> {
    try {
      await run()
      return true
    } catch (error) {
      if (isNoSpace(error)) this.wal.noSpace(error)
      else this.wal.fence(error)
      return false
    }
  }

  discard(segments: ReadonlyArray<Segment>): void {
    this.cleanings.count++
    for (const segment of segments) {
      this.candidates.changed(this.shardsByNumber.get(segment.shardNumber))
      segment.dropped = true
      this.tables.drop(segment)
      this.#discarded.add(segment)
    }
    if (segments.length > 0) this.#catalog.want()
  }

  removeFiles(segment: Segment): Promise<void> {
    return this.#discarded.removeFiles(segment)
  }

  /** Lets a log that was full take entries again, if it gets a file. */
  async resume(): Promise<void> {
    if (this.#catalog.areCutsSaved) await this.wal.resume()
  }

  /** To be called every second or so: tries again what found no space. */
  async tick(): Promise<void> {
    this.readAhead.expire()
    if (this.wal.error !== undefined && this.wal.error.reason !== "full") return
    const { removedPath } = this.files
    if (removedPath !== undefined) this.wal.fence(new Error(`${removedPath} has been removed`))
    if (this.carried.isMostlyObsolete || this.#retryCheckpoint) await this.checkpoint()
    if (this.#catalog.isDueAt(this.#ticks)) await this.#durably(() => this.#catalog.save())
    await this.resume()
    if (++this.#ticks % referenceTicksMax === 0) await this.#durably(() => storeReferenced(this, () => this.#catalog.save()))
  }

  /** Retention and compaction, by default of all shards; `all` also of what would not be worth it yet. Rejects with the first damage found. */
  clean(which: "due" | "all", shards?: Iterable<FileShard>): Promise<void> {
    return this.inCleaningTurn(() => this.#clean(which, shards))
  }

  inCleaningTurn<A>(run: () => Promise<A>): Promise<A> {
    const result = this.#cleaning.then(run)
    this.#cleaning = result.catch(() => undefined)
    return result
  }

  async #clean(which: "due" | "all", shards: Iterable<FileShard> | undefined): Promise<void> {
    if (which === "all") await this.checkpoint("segments")
    let failure: unknown
    for await (const shard of this.candidates.due(shards ?? this.shardsByNumber.values(), which)) {
      if (!this.#goOn()) break
      try {
        await cleanShard(this, shard, which)
      } catch (error) {
        if (error instanceof StorageError && error.reason === "corrupt") failure ??= error
        else if (!(await this.#durably(() => Promise.reject(error)))) failure ??= error
      }
    }
    if (this.#catalog.isWanted && this.#goOn() && (which === "all" || this.#catalog.ticksPerSave === 0))
      await this.#durably(() => this.#catalog.save())
    if (failure !== undefined) throw failure
  }

  async sealDurably(growing: Segment): Promise<void> {
    if (!(await this.#durably(() => this.seal(growing))))
      throw definiteError({ reason: "io", message: "a segment cannot be ended" })
  }

  seal(growing: Segment): Promise<void> {
    return this.#exclusively(async () => {
      // Else its large batches would stay in its file as waste.
      const shard = this.shardsByNumber.get(growing.shardNumber)
      if (shard === undefined) return
      if (this.large.isAhead(growing)) await this.writeBehind.flush(shard)
      if (!growing.dropped && !growing.sealed) await this.writeBehind.seal(shard, growing)
      this.candidates.changed(shard)
    })
  }

  flush(shard: FileShard): Promise<void> {
    return this.#exclusively(() => this.writeBehind.flush(shard))
  }

  /** Called during the flush of another shard, which already holds the turn to flush. */
  async #storeJournals(journals: ReadonlyArray<FileShard>): Promise<void> {
    for (const journal of journals) await this.writeBehind.flush(journal)
    await this.#catalog.save()
    if (!this.#goOn()) throw this.wal.error
  }

  /** Writes what is gathered, waits for what runs, and closes all files. */
  async close(): Promise<void> {
    await this.wal.drain()
    // A full log has acknowledged trims and removals that only a catalog can store.
    if (this.#catalog.hasBegun && this.wal.error?.reason === "full") await this.#durably(() => this.#catalog.save(true))
    await this.wal.close()
    await this.#cleaning
    await this.#checkpoint
    await this.#flushing
    await this.#catalog.idle
    await this.readAhead.close()
    this.large.close()
    await this.handles.close()
  }
}

/**
 * The RocksDB engine without Effect: all shards of a node in one database, with group commit over all of them.
 *
 * Invariants
 * - One write at a time. What is asked for while it runs is written together after it: batches, the runs that they extend, starts that
 *   moved, what compaction leaves. Each write is atomic; ranges that it makes needless are cleared after it, and again at the next start.
 * - Offsets are given in memory, become durable in order, and are rolled back when a write fails.
 * - After a failed write nothing is written any more; reads go on.
 */
import { type ProcessCache, registerCache } from "@effectmq/runtime/caches/ProcessCaches"
import { batchMaxTimestampMs } from "@effectmq/schemas/record/RecordBatch"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { shardIdFromString, shardIdToString, tenantOf } from "@effectmq/schemas/ShardId"
import { inFlightBytesFor, type Reserve } from "../../disk/DiskReserve.js"
import { retains, type ReadOptions, type ReadResult, type ShardOptions } from "../../Shard.js"
import { type StorageError, withUnknownOutcome } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { rollMsOf } from "../../compaction/CompactionPolicy.js"
import { removedError } from "../../shards/BaseShard.js"
import type { EngineWitness } from "../../disk/EngineWitness.js"
import { isMarker } from "../../shards/MoveMarker.js"
import { guard } from "../../shards/guard.js"
import { retentionCut } from "../../shards/Retention.js"
import { batchKey, encodeRun, encodeShard, encodeSyncCount, type Run, runKey, shardKey, syncKey } from "./RocksKeys.js"
import { findTimestamp, readStored } from "./RocksReads.js"
import { type RocksEntry, type RocksHost, RocksShard } from "./RocksShard.js"
import type { RocksStore } from "./RocksStore.js"
import { RocksWrites } from "./RocksWrites.js"

export interface RocksLogOptions {
  /** Largest batch. */
  readonly batchBytesMax: number
  /** Bytes that may wait to be written before appends are refused as `full`. */
  readonly gatheredBytesMax: number
  /** A write takes no more batches than this at once. */
  readonly groupBytesMax: number
  /** Memory for what was appended last, of all shards: who reads at the end finds it there. */
  readonly tailBytesMax: number
  /** A run that has grown to this is followed by another. */
  readonly runBytes: number
  /** How late a sync may be for shards with durability `interval`. */
  readonly syncIntervalMs: number
}

type Told = (error: StorageError | undefined) => void

/** What compaction changes of a shard. */
export interface Rewrite {
  readonly shard: RocksShard
  /** By last offset: the batch that takes the place, or undefined where none does. */
  readonly batches: ReadonlyArray<readonly [lastOffset: number, batch: Uint8Array | undefined]>
  /** Bytes that go, by the first offset of the run that had them. */
  readonly freedByRun: ReadonlyMap<number, number>
  /** Up to where the shard is compacted with this. */
  readonly cleanEnd: number
}

interface Group {
  readonly entries: ReadonlyArray<RocksEntry>
  readonly told: ReadonlyArray<Told>
}

export class RocksLog implements RocksHost, ProcessCache {
  readonly shardsByName = new Map<string, RocksShard>()
  readonly cleanings = { count: 0 }
  nextShardNumber = 1
  /** The count of synced writes. Each of them stores it, and the witness records it before the write is acknowledged. */
  syncCount = 0
  witness: EngineWitness | undefined
  error: StorageError | undefined
  gatheredBytes = 0
  /** The markers of moves are not counted. They have no records, and an interrupted move can leave one behind. */
  readonly #shardCountsByTenant = new Map<string, number>()
  #entries: Array<RocksEntry> = []
  /** Shards that are new or whose start has moved. */
  #changed = new Set<RocksShard>()
  #removed: Array<number> = []
  #rewrites: Array<Rewrite> = []
  /** Who waits until all that was asked for before is durable. */
  #told: Array<Told> = []
  #recent: Array<RocksEntry | undefined> = []
  #recentHead = 0
  #recentBytes = 0
  #writing: Promise<void> | undefined
  #syncTimer: NodeJS.Timeout | undefined
  #isSyncDue = false
  #pauses = 0

  constructor(
    readonly database: RocksStore,
    /** May change: each is looked at when it is needed. */
    public options: RocksLogOptions,
    readonly now: () => number,
    readonly reserve: Reserve | undefined = undefined
  ) {
    registerCache(this)
  }

  get batchBytesMax(): number {
    return this.options.batchBytesMax
  }

  // Shards

  /** The shard of that name, made where it is not. Throws `StorageError`. */
  open(id: ShardId, options: ShardOptions): RocksShard {
    const name = shardIdToString(id)
    const known = this.shardsByName.get(name)
    if (known !== undefined) {
      known.options = options
      this.cleanings.count++
      this.retain(known)
      return known
    }
    if (shardIdFromString(name) === undefined)
      throw definiteError({ reason: "malformed", message: `invalid shard name: ${name}` })
    if (this.error !== undefined) throw this.error
    const shard = new RocksShard(this, id, this.nextShardNumber++, options)
    this.add(name, shard)
    this.moved(shard, undefined)
    return shard
  }

  add(name: string, shard: RocksShard): void {
    this.shardsByName.set(name, shard)
    this.#count(shard.id, 1)
  }

  hasShardsOf(tenant: string): boolean {
    return this.#shardCountsByTenant.has(tenant)
  }

  /** Whether the shard exists, and its tenant has no other one in any shard group. */
  isLastOfTenant(id: ShardId): boolean {
    return !isMarker(id) && this.#shardCountsByTenant.get(tenantOf(id)) === 1 && this.shardsByName.has(shardIdToString(id))
  }

  #count(id: ShardId, change: number): void {
    if (isMarker(id)) return
    const count = (this.#shardCountsByTenant.get(tenantOf(id)) ?? 0) + change
    if (count === 0) this.#shardCountsByTenant.delete(tenantOf(id))
    else this.#shardCountsByTenant.set(tenantOf(id), count)
  }

  /** Removes a shard; resolves when that is durable. */
  remove(id: ShardId): Promise<void> {
    const name = shardIdToString(id)
    const shard = this.shardsByName.get(name)
    if (shard === undefined) return Promise.resolve()
    shard.removed = true
    this.cleanings.count++
    this.shardsByName.delete(name)
    this.#count(id, -1)
    this.#removed.push(shard.number)
    return this.settled()
  }

  /** Clears what a shard that is no more has left. */
  sweep(shardNumber: number): void {
    this.#removed.push(shardNumber)
    this.#begin()
  }

  refusal(): StorageError | undefined {
    if (this.error !== undefined) return this.error
    const bytesMax = this.options.gatheredBytesMax
    if (this.gatheredBytes < bytesMax) return undefined
    return definiteError({ reason: "full", message: `${bytesMax} bytes wait to be written already` })
  }

  isCongested(): boolean {
    return (
      this.gatheredBytes >
      Math.min(this.options.gatheredBytesMax / 4, inFlightBytesFor(this.reserve?.roomBytes ?? Number.POSITIVE_INFINITY))
    )
  }

  append(entry: RocksEntry): void {
    this.gatheredBytes += entry.batch.length
    this.reserve?.accepted(entry.batch.length)
    this.#entries.push(entry)
    this.#begin()
  }

  moved(shard: RocksShard, done: Told | undefined): void {
    if (this.error !== undefined) {
      done?.(this.error)
      return
    }
    this.#changed.add(shard)
    if (done !== undefined) this.#told.push(done)
    this.#begin()
  }

  /** Resolves once the rewrite is stored. */
  rewrite(rewrite: Rewrite): Promise<void> {
    this.#rewrites.push(rewrite)
    return this.settled()
  }

  /** Resolves once all that was asked for is durable. */
  settled(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.error !== undefined) return reject(this.error)
      this.#told.push((error) => (error === undefined ? resolve() : reject(error)))
      this.#begin()
    })
  }

  readStored(shard: RocksShard, from: number, limit: number, options: ReadOptions): Promise<ReadResult> {
    return readStored(this.database, shard.number, from, limit, options)
  }

  offsetForTimestamp(shard: RocksShard, timestampMs: number): Promise<number> {
    return findTimestamp(this.database, shard, timestampMs)
  }

  // Retention

  retain(shard: RocksShard): void {
    const { cleanup, retentionBytes, retentionMs } = shard.options
    if (!retains(cleanup) || (retentionMs === undefined && retentionBytes === undefined)) return
    const cut = retentionCut(shard.runs, shard.bytes, { retentionMs, retentionBytes, nowMs: this.now() }, shard.keptFrom?.())
    if (cut !== undefined) shard.moveStart(cut)
  }

  // Writing

  /** Starts no write until `resume` is called. `idle` resolves when the running write has ended. */
  pause(): { readonly idle: Promise<void>; readonly resume: () => void } {
    this.#pauses++
    const resume = () => {
      this.#pauses--
      this.#begin()
    }
    return { idle: this.#writing ?? Promise.resolve(), resume }
  }

  #begin(): void {
    if (this.#writing !== undefined || this.#pauses > 0 || this.error !== undefined) return
    // What is appended in the same turn goes into the same write.
    this.#writing = Promise.resolve()
      .then(() => this.#write())
      .finally(() => {
        this.#writing = undefined
        if (this.#hasWork()) this.#begin()
      })
  }

  #hasWork(): boolean {
    return (
      this.#entries.length > 0 ||
      this.#changed.size > 0 ||
      this.#told.length > 0 ||
      this.#rewrites.length > 0 ||
      this.#removed.length > 0 ||
      this.#isSyncDue
    )
  }

  async #write(): Promise<void> {
    while (this.#hasWork() && this.#pauses === 0 && this.error === undefined) {
      const entries = this.#take()
      const told = this.#told
      // Who waits does so for batches before: none may be left out.
      this.#told = this.#entries.length === 0 ? [] : told
      const group: Group = { entries, told: this.#entries.length === 0 ? told : [] }
      const sync = this.#isSyncDue || group.told.length > 0 || entries.some(({ durability }) => durability === "fsync")
      this.#isSyncDue = false
      const writes = new RocksWrites()
      const growing = this.#gather(writes, entries)
      if (sync || writes.count === 0) writes.put(syncKey, encodeSyncCount(sync ? ++this.syncCount : this.syncCount))
      try {
        await this.database.write(writes.encode(), sync)
      } catch (cause) {
        this.#fence(cause as Error, group)
        return
      }
      if (sync) await this.witness?.record([this.syncCount])
      if (!sync && entries.some(({ durability }) => durability === "interval")) this.#syncLater()
      this.#stored(group, growing)
    }
  }

  #take(): Array<RocksEntry> {
    let bytes = 0
    let count = 0
    while (count < this.#entries.length && bytes < this.options.groupBytesMax) bytes += this.#entries[count++].batch.length
    if (count === this.#entries.length) {
      const all = this.#entries
      this.#entries = []
      return all
    }
    return this.#entries.splice(0, count)
  }

  /** Puts everything into one write; answers the runs that it makes or extends, by shard. */
  #gather(writes: RocksWrites, entries: ReadonlyArray<RocksEntry>): Map<RocksShard, Array<Run>> {
    const rewrites = this.#rewrites
    this.#rewrites = []
    for (const rewrite of rewrites) if (!rewrite.shard.removed) this.#gatherRewrite(writes, rewrite)
    const changed = this.#changed
    this.#changed = new Set()
    for (const shard of changed) if (!shard.removed) this.#gatherStart(writes, shard)
    const growing = new Map<RocksShard, Array<Run>>()
    for (const { batch, endOffset, shard } of entries) {
      if (shard.removed) continue
      writes.put(batchKey(shard.number, endOffset - 1), batch)
      this.#extend(growing, shard, batch, endOffset)
    }
    for (const [shard, runs] of growing) for (const run of runs) writes.put(runKey(shard.number, run.firstOffset), encodeRun(run))
    const removed = this.#removed
    this.#removed = []
    for (const number of removed) {
      writes.delete(shardKey(number))
      writes.clear(batchKey(number, 0), batchKey(number + 1, 0))
      // Last: by them the next start finds what was not cleared.
      writes.clear(runKey(number, 0), runKey(number + 1, 0))
    }
    return growing
  }

  #gatherStart(writes: RocksWrites, shard: RocksShard): void {
    const { cleanEnd, number, start } = shard
    writes.put(shardKey(number), encodeShard({ startOffset: start, cleanEnd, name: shardIdToString(shard.id) }))
    let gone = 0
    while (gone < shard.runs.length && shard.runs[gone].endOffset <= start) shard.bytes -= shard.runs[gone++].sizeBytes
    if (gone === 0) return
    shard.runs = shard.runs.slice(gone)
    const end = Math.min(start, shard.runs[0]?.firstOffset ?? start)
    writes.clear(batchKey(number, 0), batchKey(number, end))
    writes.clear(runKey(number, 0), runKey(number, end))
  }

  #gatherRewrite(writes: RocksWrites, { batches, cleanEnd, freedByRun, shard }: Rewrite): void {
    for (const [lastOffset, batch] of batches) {
      if (batch === undefined) writes.delete(batchKey(shard.number, lastOffset))
      else writes.put(batchKey(shard.number, lastOffset), batch)
    }
    shard.runs = shard.runs.map((run) => {
      const freed = freedByRun.get(run.firstOffset)
      if (freed === undefined) return run
      const smaller = { ...run, sizeBytes: run.sizeBytes - freed }
      shard.bytes -= freed
      writes.put(runKey(shard.number, run.firstOffset), encodeRun(smaller))
      return smaller
    })
    // The last run stays even if it is empty: it says where the shard ends.
    const last = shard.runs.at(-1)
    const stays = (run: Run) => run.sizeBytes > 0 || run === last
    for (const run of shard.runs) if (!stays(run)) writes.delete(runKey(shard.number, run.firstOffset))
    shard.runs = shard.runs.filter(stays)
    shard.cleanEnd = cleanEnd
    this.cleanings.count++
    this.#changed.add(shard)
  }

  #extend(growing: Map<RocksShard, Array<Run>>, shard: RocksShard, batch: Uint8Array, endOffset: number): void {
    let runs = growing.get(shard)
    if (runs === undefined) {
      runs = []
      growing.set(shard, runs)
    }
    const isNew = runs.length === 0
    const last = isNew ? shard.runs[shard.runs.length - 1] : runs[runs.length - 1]
    const timestampMs = batchMaxTimestampMs(batch)
    if (last === undefined || this.#isFull(last, shard, timestampMs)) {
      const firstOffset = last?.endOffset ?? Math.max(shard.start, shard.committed)
      const sizeBytes = batch.length
      runs.push({ firstOffset, endOffset, sizeBytes, maxTimestampMs: timestampMs, firstTimestampMs: timestampMs })
      return
    }
    const longer: Run = {
      firstOffset: last.firstOffset,
      endOffset,
      sizeBytes: last.sizeBytes + batch.length,
      maxTimestampMs: Math.max(last.maxTimestampMs, timestampMs),
      firstTimestampMs: last.firstTimestampMs
    }
    if (isNew) runs.push(longer)
    else runs[runs.length - 1] = longer
  }

  /** What grows slowly is ended in time, so that it can go when its time has come; and so is what compaction has left. */
  #isFull(run: Run, { cleanEnd, options }: RocksShard, timestampMs: number): boolean {
    const { retentionMs } = options
    return (
      run.sizeBytes >= this.options.runBytes ||
      run.endOffset <= cleanEnd ||
      timestampMs - run.firstTimestampMs > rollMsOf(options) ||
      (retentionMs !== undefined && timestampMs - run.firstTimestampMs > retentionMs / 4)
    )
  }

  #stored({ entries, told }: Group, growing: ReadonlyMap<RocksShard, ReadonlyArray<Run>>): void {
    for (const [shard, runs] of growing) {
      const last = shard.runs[shard.runs.length - 1]
      if (last?.firstOffset === runs[0].firstOffset) {
        shard.runs.pop()
        shard.bytes -= last.sizeBytes
      }
      for (const run of runs) {
        shard.runs.push(run)
        shard.bytes += run.sizeBytes
      }
    }
    for (const entry of entries) {
      this.gatheredBytes -= entry.batch.length
      if (!entry.shard.removed) entry.shard.committed = entry.endOffset
    }
    for (const entry of entries) {
      const { baseOffset, done, shard } = entry
      entry.done = undefined
      if (done !== undefined) guard(() => (shard.removed ? done(removedError(), -1) : done(undefined, baseOffset)))
    }
    for (const each of told) guard(() => each(undefined))
    for (const { shard } of entries) if (!shard.removed) shard.notify()
    this.#keepRecent(entries)
  }

  /** The tails of all shards together stay within their bound: the oldest go. */
  #keepRecent(entries: ReadonlyArray<RocksEntry>): void {
    for (const entry of entries) {
      this.#recent.push(entry)
      this.#recentBytes += entry.batch.length
    }
    this.#dropRecentAbove(this.options.tailBytesMax)
  }

  /** The written batches of the tails are a cache, because the database has them too. */
  get bytes(): number {
    return this.#recentBytes
  }

  clear(): void {
    this.#dropRecentAbove(0)
  }

  #dropRecentAbove(bytesMax: number): void {
    while (this.#recentBytes > bytesMax) {
      const oldest = this.#recent[this.#recentHead] as RocksEntry
      this.#recent[this.#recentHead++] = undefined
      this.#recentBytes -= oldest.batch.length
      oldest.shard.evict(oldest)
    }
    if (this.#recentHead > 1024 && this.#recentHead * 2 > this.#recent.length) {
      this.#recent = this.#recent.slice(this.#recentHead)
      this.#recentHead = 0
    }
  }

  #syncLater(): void {
    this.#syncTimer ??= setTimeout(() => {
      this.#syncTimer = undefined
      this.#isSyncDue = true
      this.#begin()
    }, this.options.syncIntervalMs)
  }

  /** A database that could not write may have done so in part: only a new start tells. */
  #fence(cause: Error, group: Group): void {
    const message = `RocksDB rejects writes; fix the cause and restart the node: ${cause.message}`
    this.#end(definiteError({ reason: "fenced", message, cause, isDeviceFault: true }), group)
  }

  #end(error: StorageError, group: Group): void {
    this.error = error
    const entries = [...group.entries, ...this.#entries]
    const told = [...group.told, ...this.#told]
    this.#entries = []
    this.#told = []
    this.gatheredBytes = 0
    for (const { shard } of entries) shard.rollBack()
    const failure = group.entries.length > 0 ? withUnknownOutcome(error) : error
    for (const { done } of entries) if (done !== undefined) guard(() => done(failure, -1))
    for (const each of told) guard(() => each(error))
  }

  /** Writes what is gathered, then closes the database. One that was refused is not written, or the next start would take it for complete. */
  async close({ isRefused = false } = {}): Promise<void> {
    clearTimeout(this.#syncTimer)
    if (this.error === undefined && !isRefused) await this.settled().catch(() => undefined)
    this.#end(definiteError({ reason: "closed", message: "the storage engine was closed" }), { entries: [], told: [] })
    await this.#writing
    await this.database.close()
  }
}

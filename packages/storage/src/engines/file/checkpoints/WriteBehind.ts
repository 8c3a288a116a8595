/**
 * Moves what the write-ahead log holds into segments, shard by shard in big writes, so that log files can be used again.
 *
 * A checkpoint: write and sync every shard's tail, or carry it (`CarriedTails`), swap in the catalog that names the result, release the log files before the point
 * where it began. A crash at any moment leaves the last catalog and the log from its point on, which is enough.
 */
import { batchBaseOffset, batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { compacts } from "../../../Shard.js"
import { rollMsOf } from "../../../compaction/CompactionPolicy.js"
import type { FileShard } from "../FileShard.js"
import { Segment } from "../segments/Segment.js"
import { SegmentGrowth, type SegmentWriter } from "../segments/SegmentWriter.js"
import { isNoSpace } from "../../../disk/StorageFailure.js"

/** Most bytes of one write and one chunk of the index, beyond one batch. */
const chunkBytes = 4 * 1024 * 1024
/** A chunk is indexed and copied in one turn, which takes a microsecond for each batch. */
const chunkBatchesMax = 8192

/** Most bytes of one sync, beyond one chunk. */
const syncBytesMax = 32 * 1024 * 1024

/** A short tail costs little but the wait for its sync, and there may be thousands: several wait together. */
const shortTailBytesMax = 1024 * 1024
const shortTailsAtOnce = 8
/** The tails that are flushed together are indexed in one turn, so they have at most one chunk of batches in total. */
const shortTailBatchesMax = chunkBatchesMax / shortTailsAtOnce

/** How long a checkpoint waits for a journal to be trimmed, which saves writing its entries a second time. */
const trimWaitMs = 25
const trimWaitsMax = 10

export interface WriteBehindOptions {
  /** May change: it is looked at when a segment takes more. */
  segmentBytes: number
  readonly compactSegmentBytes: number
  readonly now: () => number
}

export class WriteBehind {
  readonly dirty = new Set<FileShard>()
  readonly #flushByShard = new Map<FileShard, Promise<void>>()

  constructor(
    readonly writer: SegmentWriter,
    readonly options: WriteBehindOptions,
    /** False when the engine takes no more writes. */
    readonly goOn: () => boolean,
    /** True while the log can take nothing until this has written some. */
    readonly isAwaited: () => boolean = () => false
  ) {}

  /** Writes and syncs these tails as far as they are committed now. Journals come last, since they are usually trimmed by then. */
  async flushAll(shards: ReadonlyArray<FileShard>): Promise<void> {
    const [short, long]: [Array<FileShard>, Array<FileShard>] = [[], []]
    const journalEnds = new Map<FileShard, number>()
    const steps = new Steps("storage.write-behind")
    for (const shard of shards) {
      if (steps.isDue()) await steps.pause()
      if (shard.options.syncsAlone === true) journalEnds.set(shard, shard.committed)
      else (shard.tail.sizeBytes <= shortTailBytesMax && shard.tail.count <= shortTailBatchesMax ? short : long).push(shard)
    }
    await this.#flushEach(short, shortTailsAtOnce)
    await this.#flushEach(long, 1)
    const isWorthWaiting = ([shard, end]: [FileShard, number]) =>
      !shard.removed && shard.stored < end && shard.tail.sizeBytes > shortTailBytesMax / 4
    for (
      let waits = 0;
      waits < trimWaitsMax && !this.isAwaited() && this.goOn() && [...journalEnds].some(isWorthWaiting);
      waits++
    ) {
      await new Promise((resolve) => setTimeout(resolve, trimWaitMs))
    }
    await this.#flushEach([...journalEnds.keys()], shortTailsAtOnce, journalEnds)
  }

  /** Ends only when no flush runs any more, also where one fails. */
  async #flushEach(shards: ReadonlyArray<FileShard>, atOnce: number, limits?: ReadonlyMap<FileShard, number>): Promise<void> {
    const failures: Array<unknown> = []
    const steps = new Steps("storage.write-behind")
    let next = 0
    const work = async () => {
      while (next < shards.length && failures.length === 0 && this.goOn()) {
        const shard = shards[next++]
        await this.flush(shard, limits?.get(shard)).catch((error) => failures.push(error))
        // A shard that was trimmed or removed meanwhile needs no write, so its flush does not let the event loop turn.
        if (steps.isDue()) await steps.pause()
      }
    }
    await Promise.all(Array.from({ length: atOnce }, work))
    // Want of space passes: it must not hide a failed sync.
    if (failures.length > 0) throw failures.find((error) => !isNoSpace(error)) ?? failures[0]
  }

  /** Flushes of one shard take turns: a journal is also flushed when another shard needs the place of its staged batches. */
  async flush(shard: FileShard, limit = shard.committed): Promise<void> {
    while (this.#flushByShard.has(shard)) await this.#flushByShard.get(shard)
    const flush = this.#flush(shard, limit).finally(() => this.#flushByShard.delete(shard))
    this.#flushByShard.set(shard, flush)
    await flush
  }

  /**
   * Goes in steps of one chunk, each synced: the sync of the log does not wait long behind one of these. Where the log itself waits, several
   * chunks share a sync.
   */
  async #flush(shard: FileShard, limit: number): Promise<void> {
    while (!shard.removed && shard.stored < limit && this.goOn()) {
      const segment = await this.#growing(shard)
      const run = this.#run(shard, shard.stored, limit)
      if (segment === undefined || run.length === 0) break
      const isNew = segment.sizeBytes === 0
      if (batchBaseOffset(run[0]) !== segment.endOffset) {
        if (isNew || this.writer.large.referencesInto(segment) !== undefined) continue
        segment.hasGap = true
      }
      shard.flushed = segment
      const growth = await this.#write(shard, segment, run, limit).catch(async (error) => {
        shard.endFlush()
        // No catalog names the new files, so they would stay until the next start if the shard were removed now.
        if (isNew && isNoSpace(error)) await shard.host.removeFiles(segment)
        throw error
      })
      shard.endFlush()
      if (shard.removed) {
        if (isNew) shard.host.discard([segment])
        break
      }
      shard.beforeChange()
      this.writer.publish(growth)
      if (isNew) shard.segments.push(segment)
      shard.host.candidates.changed(shard)
      shard.releaseTail(growth.endOffset)
      shard.tailSinceMs = this.options.now()
      shard.stored = Math.max(shard.stored, growth.endOffset)
    }
    if (shard.tail.count === 0) this.dirty.delete(shard)
  }

  /** Writes a run, and more where the log waits for it, and syncs them. */
  async #write(shard: FileShard, segment: Segment, first: Array<Uint8Array>, limit: number): Promise<SegmentGrowth> {
    const growth = new SegmentGrowth(segment, shard.id)
    const bytesMax = Math.min(segment.sizeBytes + syncBytesMax, this.segmentBytes(shard))
    for (let run = first; ;) {
      await this.writer.write(growth, run)
      const { endOffset } = growth
      run = this.#run(shard, endOffset, limit)
      if (run.length === 0 || batchBaseOffset(run[0]) !== endOffset || shard.removed || !this.goOn()) break
      if (growth.sizeBytes >= bytesMax || this.writer.large.nextFileAt(shard, endOffset) === endOffset) break
      // Large batches are in the system's cache already: smaller syncs would not shorten the first.
      if (!this.isAwaited() && this.writer.large.referencesInto(segment) === undefined) break
    }
    await this.writer.sync(growth, "log")
    return growth
  }

  /** Whether the active segment of a compacted shard is full or old. The tail counts: on a quiet node it never gets to a checkpoint. */
  isRollDue(shard: FileShard, nowMs = this.options.now()): boolean {
    const last = shard.segments.at(-1)
    const growing = last?.sealed === false ? last : undefined
    const bytes = (growing?.sizeBytes ?? 0) + shard.tail.sizeBytes
    const ageMs = nowMs - (growing?.openedAtMs ?? shard.tailSinceMs)
    return bytes > 0 && (bytes >= this.segmentBytes(shard) || ageMs > rollMsOf(shard.options))
  }

  segmentBytes(shard: FileShard): number {
    const { cleanup, segmentBytes } = shard.options
    if (segmentBytes !== undefined) return segmentBytes
    return compacts(cleanup) ? this.options.compactSegmentBytes : this.options.segmentBytes
  }

  /** The segment that takes what comes next; undefined where nothing does any more. */
  async #growing(shard: FileShard): Promise<Segment | undefined> {
    shard.host.audit.beforeAppend(shard)
    const last = shard.segments[shard.segments.length - 1]
    if (last !== undefined && !last.sealed) {
      if (this.#takesMore(shard, last)) return last
      await this.seal(shard, last)
    }
    if (shard.tail.count === 0) return undefined
    const openedAtMs = compacts(shard.options.cleanup) ? shard.tailSinceMs : this.options.now()
    return new Segment(shard.number, batchBaseOffset(shard.tail.at(0)), 0, openedAtMs)
  }

  /** Follows where large batches were written, so that they need not be written again. */
  #takesMore(shard: FileShard, segment: Segment): boolean {
    const { large } = this.writer
    const next = shard.tail.firstOffset(shard.stored)
    if (next !== segment.endOffset && large.referencesInto(segment) !== undefined) return false
    return large.isAhead(segment) || (segment.sizeBytes < this.segmentBytes(shard) && large.nextFileAt(shard, next) !== next)
  }

  /** Ends a segment: nothing more is added to it. */
  async seal(shard: FileShard, segment: Segment): Promise<void> {
    await this.writer.syncIndex(segment)
    shard.beforeChange()
    segment.sealed = true
  }

  /** The next batches of the tail from `offset` on, at most a chunk, and none of the next file. */
  #run(shard: FileShard, offset: number, limit: number): Array<Uint8Array> {
    const run: Array<Uint8Array> = []
    const nextFileAt = this.writer.large.nextFileAt(shard, offset + 1)
    let bytes = 0
    for (let index = shard.tail.indexOf(offset); index < shard.tail.count && run.length < chunkBatchesMax; index++) {
      const batch = shard.tail.at(index)
      if (batchEndOffset(batch) > limit || (run.length > 0 && bytes + batch.length > chunkBytes)) break
      if (run.length > 0 && batchBaseOffset(batch) >= nextFileAt) break
      run.push(batch)
      bytes += batch.length
    }
    return run
  }
}

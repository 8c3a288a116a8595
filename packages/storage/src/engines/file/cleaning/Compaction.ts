/**
 * Compaction by key: rewrites the sealed segments of a shard without the records that a later one with the same key replaces.
 *
 * Invariants
 * - Offsets stay. What else stays is said by `CompactionPass`.
 * - Every pass begins at the shard's oldest segment, so when a tombstone goes nothing older of its key is left.
 * - New files are synced before they replace the old; the catalog decides which count.
 */
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { CompactionPass } from "../../../compaction/CompactionPass.js"
import { dueCompactionEnd } from "../../../compaction/CompactionPolicy.js"
import { ScratchMemory } from "../../../batches/ScratchMemory.js"
import type { FileShard } from "../FileShard.js"
import { Segment } from "../segments/Segment.js"
import type { SegmentTables } from "../segments/SegmentTables.js"
import { SegmentGrowth, type SegmentWriter } from "../segments/SegmentWriter.js"

const chunkBytes = 4 * 1024 * 1024
/** A chunk is indexed in one turn when it is written, and read in one turn by the next compaction. */
const chunkBatchesMax = 4096

export interface CompactionOptions {
  readonly segmentBytes: number
  readonly tombstoneRetentionMs: number
  readonly now: () => number
}

type VisitAll = (visit: (batch: Uint8Array) => Promise<void>) => Promise<void>

export class Compaction {
  #generation = 0

  constructor(
    readonly writer: SegmentWriter,
    readonly tables: SegmentTables,
    readonly options: CompactionOptions,
    readonly goOn: () => boolean
  ) {}

  /** One pass, where it is due. Rejects with `corrupt` where a segment is damaged; the shard is then as it was. */
  async run(shard: FileShard, which: "due" | "all"): Promise<void> {
    const sealed = shard.segments.filter((segment) => segment.sealed)
    const limit = await dueCompactionEnd(shard, sealed, which, this.options.now())
    if (limit === undefined) return
    const { tombstoneRetentionMs = this.options.tombstoneRetentionMs } = shard.options
    const nowMs = this.options.now()
    const pass = new CompactionPass({ cleanEnd: shard.cleanEnd, nowMs, tombstoneRetentionMs, cipher: shard.options.cipher })
    try {
      for (const segment of sealed) {
        if (!segment.clean && segment.endOffset <= limit && !pass.isFull) await this.#each(segment, (batch) => pass.note(batch))
      }
      const sources = sealed.filter(({ baseOffset }) => baseOffset < pass.endOffset)
      const outputs = await this.#rewrite(shard, sources, pass)
      const isSame = sources.every((segment, index) => shard.segments[index] === segment)
      if (shard.removed || !isSame || !this.goOn()) return shard.host.discard(outputs)
      shard.beforeChange()
      shard.segments.splice(0, sources.length, ...outputs)
      shard.tombstonesDueMs = pass.tombstonesDueMs
      shard.host.discard(sources)
    } catch (error) {
      if (error !== stopped) throw error
    } finally {
      pass.close()
    }
  }

  /** Whether a batch of the segment passes the test. */
  async hasAny(segment: Segment, test: (batch: Uint8Array) => boolean): Promise<boolean> {
    try {
      await this.#each(segment, (batch) => (test(batch) ? Promise.reject(found) : undefined))
    } catch (error) {
      if (error === found) return true
      if (error !== stopped) throw error
    }
    return false
  }

  /** Replaces a sealed segment, batch for batch. A batch for which the filter returns undefined is left out. */
  async convert(
    shard: FileShard,
    source: Segment,
    filter: (batch: Uint8Array) => Promise<Uint8Array | undefined>
  ): Promise<void> {
    await this.#swap(shard, [source], this.#rewrite(shard, [source], { endOffset: source.clean ? source.endOffset : 0, filter }))
  }

  /** Replaces consecutive sealed segments with batches from elsewhere, without reading the segments. */
  async replace(shard: FileShard, sources: ReadonlyArray<Segment>, batches: AsyncIterable<Uint8Array>): Promise<void> {
    const visitAll: VisitAll = async (visit) => {
      for await (const batch of batches) {
        if (!this.goOn() || sources.some(({ dropped }) => dropped)) throw stopped
        await visit(batch)
      }
    }
    const keepAll = { endOffset: 0, filter: (batch: Uint8Array) => Promise.resolve(batch) }
    await this.#swap(shard, sources, this.#rewrite(shard, sources, keepAll, visitAll))
  }

  async #swap(shard: FileShard, sources: ReadonlyArray<Segment>, writing: Promise<Array<Segment>>): Promise<void> {
    try {
      const outputs = await writing
      const first = shard.segments.indexOf(sources[0])
      const isSame = first >= 0 && sources.every((segment, index) => shard.segments[first + index] === segment)
      if (!isSame || !this.goOn()) return shard.host.discard(outputs)
      shard.beforeChange()
      shard.segments.splice(first, sources.length, ...outputs)
      shard.host.discard(sources)
    } catch (error) {
      if (error !== stopped) throw error
    }
  }

  /** Writes what stays to new segments. What lies beyond the end of the pass goes to segments of its own, which stay dirty. */
  async #rewrite(
    shard: FileShard,
    sources: ReadonlyArray<Segment>,
    pass: Pick<CompactionPass, "endOffset" | "filter">,
    visitAll: VisitAll = async (visit) => {
      for (const source of sources) await this.#each(source, visit)
    }
  ): Promise<Array<Segment>> {
    const { segmentBytes = this.options.segmentBytes } = shard.options
    // Never a name that an earlier pass used: its files may still be waiting to be removed.
    this.#generation = Math.max(this.#generation, ...sources.map((segment) => segment.generation)) + 1
    const generation = this.#generation
    const outputs: Array<Segment> = []
    let growth: SegmentGrowth | undefined
    let run: Array<Uint8Array> = []
    let runBytes = 0
    const runMemory = new ScratchMemory()
    let isClean = true
    const flush = async () => {
      if (run.length === 0) return
      if (growth === undefined)
        growth = new SegmentGrowth(new Segment(shard.number, batchBaseOffset(run[0]), generation, this.options.now()), shard.id)
      await this.writer.write(growth, run)
      run = []
      runBytes = 0
      runMemory.release()
      if (growth.sizeBytes >= segmentBytes) await finish()
    }
    const finish = async () => {
      if (growth === undefined) return
      const segment = growth.segment
      await this.writer.sync(growth, "both")
      this.writer.publish(growth)
      segment.sealed = true
      segment.clean = isClean
      outputs.push(segment)
      growth = undefined
    }
    try {
      await visitAll(async (batch) => {
        if (isClean && batchBaseOffset(batch) >= pass.endOffset) {
          await flush()
          await finish()
          isClean = false
        }
        const kept = await pass.filter(batch)
        if (kept === undefined) return
        run.push(runMemory.copy(kept))
        runBytes += kept.length
        if (runBytes >= chunkBytes || run.length >= chunkBatchesMax) await flush()
      })
      await flush()
      await finish()
      return outputs
    } catch (error) {
      shard.host.discard(growth === undefined ? outputs : [...outputs, growth.segment])
      throw error
    }
  }

  /**
   * Visits the batches of a segment. A batch is valid only until its visit has ended. Throws `stopped` if the engine stops, or if the segment
   * is trimmed or removed meanwhile.
   */
  async #each(segment: Segment, visit: (batch: Buffer) => Promise<void> | undefined): Promise<void> {
    const failed = (error: unknown) => Promise.reject(segment.dropped ? stopped : error)
    const memory = new ScratchMemory()
    for (const { end, start } of (await this.tables.get(segment).catch(failed)).chunks) {
      const batches: Array<Buffer> = []
      const collect = (bytes: Buffer, at: number, size: number) => batches.push(bytes.subarray(at, at + size))
      await this.tables.scan(segment, start, end, collect, memory.take).catch(failed)
      for (const batch of batches) {
        if (!this.goOn() || segment.dropped) throw stopped
        await visit(batch)
      }
      memory.release()
    }
  }
}

const found = new Error("the batch was found")
const stopped = new Error("compaction was stopped")

/**
 * Adds runs of batches to a segment's files, and makes them count only once they are synced.
 */
import { type ProcessCache, registerCache } from "@effectmq/runtime/caches/ProcessCaches"
import { isReadByKey } from "@effectmq/schemas/ReservedTopics"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { finishInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { untilNextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import { type DiskFile, type DiskService, writeFully } from "../../../disk/Disk.js"
import { baseOffsetOf } from "../wal/BatchReference.js"
import type { FileHandles } from "./FileHandles.js"
import type { FileShard } from "../FileShard.js"
import type { LargeBatches } from "../wal/LargeBatches.js"
import type { Segment } from "./Segment.js"
import { type Chunk, ChunkBuilder, keysPerTurn } from "./SegmentIndex.js"
import type { SegmentTables } from "./SegmentTables.js"

/** Batches of this size are written from where they are, smaller ones together. */
const pieceBytesMin = 256 * 1024

/** What was written behind the end of a segment and does not count yet. */
export class SegmentGrowth {
  sizeBytes: number
  indexBytes: number
  endOffset: number
  maxTimestampMs: number
  readonly chunks: Array<Chunk> = []
  /** The index file had bytes there already. They may describe records that a power loss took, and must not come back after another. */
  overwritesIndex = false

  constructor(
    readonly segment: Segment,
    readonly id: ShardId
  ) {
    this.sizeBytes = segment.sizeBytes
    this.indexBytes = segment.indexBytes
    this.endOffset = segment.endOffset
    this.maxTimestampMs = segment.maxTimestampMs
  }
}

export class SegmentWriter implements ProcessCache {
  /** There are as many as there were writes at once, within a share of the memory budget. */
  readonly #freeSlabs: Array<Buffer> = []
  /** True when files were made since the directory was synced. */
  madeFiles = false

  constructor(
    readonly disk: DiskService,
    readonly handles: FileHandles,
    readonly directory: string,
    readonly tables: SegmentTables,
    readonly large: LargeBatches,
    /** Resolves when a saved catalog has these journals' committed entries in their own segments. */
    readonly storeJournals: (journals: ReadonlyArray<FileShard>) => Promise<void>
  ) {
    registerCache(this)
  }

  /** The size of the free slabs. */
  get bytes(): number {
    return this.#freeSlabs.reduce((sum, { length }) => sum + length, 0)
  }

  clear(): void {
    this.#freeSlabs.length = 0
  }

  /** Writes one chunk. One call at a time for each segment. */
  async write(growth: SegmentGrowth, batches: ReadonlyArray<Uint8Array>): Promise<void> {
    const builder = new ChunkBuilder()
    builder.begin(growth.sizeBytes)
    const keys = isReadByKey(growth.id.topic) ? "keys" : "none"
    let keysBefore = 0
    for (const batch of batches) {
      builder.add(batch, 0, batch.length, keys)
      if (builder.keyCount - keysBefore < keysPerTurn) continue
      keysBefore = builder.keyCount
      await untilNextTurnOf("storage.segment-writer")
    }
    const block =
      builder.keyCount > keysPerTurn ? await finishInSteps("storage.segment-writer", builder.encodeInSteps()) : builder.encode()
    const chunk = builder.chunk(growth.indexBytes, block)
    const { segment } = growth
    await this.#putBatches(segment, batches, growth.sizeBytes)
    const indexPath = segment.indexPath(this.directory)
    growth.overwritesIndex ||= await this.handles.use(
      indexPath,
      "write",
      async (file) => this.disk.sizeBytes(file) > growth.indexBytes
    )
    await this.#put(indexPath, [block], block.length, growth.indexBytes)
    if (growth.sizeBytes === 0) this.madeFiles = true
    growth.chunks.push(chunk)
    growth.sizeBytes = chunk.end
    growth.indexBytes += block.length
    growth.endOffset = chunk.endOffset
    growth.maxTimestampMs = Math.max(growth.maxTimestampMs, chunk.maxTimestampMs)
  }

  /** Leaves out the large batches that are in their place already. */
  async #putBatches(segment: Segment, batches: ReadonlyArray<Uint8Array>, position: number): Promise<void> {
    const offsetByPosition = new Map(this.large.referencesInto(segment)?.map((one) => [one.position, baseOffsetOf(one)]))
    let [first, start, end] = [0, position, position]
    for (let index = 0; index < batches.length; index++) {
      const batch = batches[index]
      if (offsetByPosition.size > 0 && offsetByPosition.get(end) === batchBaseOffset(batch)) {
        if (end > start) await this.#putRun(segment, batches.slice(first, index), start, end)
        first = index + 1
        start = end + batch.length
      }
      end += batch.length
    }
    if (end > start) await this.#putRun(segment, batches.slice(first), start, end)
  }

  /** The place may hold staged batches that the shard did not adopt, because their entries were replaced after a failover. */
  async #putRun(segment: Segment, batches: ReadonlyArray<Uint8Array>, start: number, end: number): Promise<void> {
    for (;;) {
      const journals = this.large.journalsStagedIn(segment, start, end)
      if (journals.length === 0) return this.#put(segment.logPath(this.directory), batches, end - start, start)
      await this.storeJournals(journals)
    }
  }

  #put(path: string, pieces: ReadonlyArray<Uint8Array>, bytes: number, position: number): Promise<void> {
    return this.handles.use(path, "write", async (file) => {
      if (pieces.length > 1 && bytes < pieces.length * pieceBytesMin) return this.#putTogether(file, pieces, bytes, position)
      let at = position
      for (const piece of pieces) {
        await writeFully(this.disk, file, piece, at)
        at += piece.length
      }
    })
  }

  async #putTogether(file: DiskFile, pieces: ReadonlyArray<Uint8Array>, bytes: number, position: number): Promise<void> {
    const free = this.#freeSlabs.pop()
    const slab = free !== undefined && free.length >= bytes ? free : Buffer.allocUnsafeSlow(2 ** Math.ceil(Math.log2(bytes)))
    let at = 0
    for (const piece of pieces) {
      slab.set(piece, at)
      at += piece.length
    }
    if (slab !== free) noteAllocated(bytes)
    await writeFully(this.disk, file, slab.subarray(0, bytes), position)
    if (this.bytes + slab.length <= this.tables.budget.of.writeSlabs.bytesMax) this.#freeSlabs.push(slab)
  }

  /** Makes what was written durable; `both` also the index. */
  async sync(growth: SegmentGrowth, files: "log" | "both"): Promise<void> {
    const segment = growth.segment
    await this.large.syncFile(segment)
    if (files === "both" || growth.overwritesIndex) await this.syncIndex(segment)
  }

  async syncIndex(segment: Segment): Promise<void> {
    await this.handles.use(segment.indexPath(this.directory), "write", (file) => this.disk.sync(file))
  }

  /** Makes the growth part of the segment. */
  publish(growth: SegmentGrowth): void {
    const segment = growth.segment
    segment.sizeBytes = growth.sizeBytes
    segment.indexBytes = growth.indexBytes
    segment.endOffset = growth.endOffset
    segment.maxTimestampMs = growth.maxTimestampMs
    this.tables.grown(segment, growth.chunks)
  }

  /** Makes the names of new files durable. */
  async syncDirectory(): Promise<void> {
    if (!this.madeFiles) return
    this.madeFiles = false
    try {
      await this.disk.syncDirectory(this.directory)
    } catch (error) {
      this.madeFiles = true
      throw error
    }
  }
}

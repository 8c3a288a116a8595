/**
 * The marks of segments in use, loaded from their index files when first read and forgotten when long unused.
 *
 * A table that its index file cannot give, because the machine lost power before the index was written out, is made from the segment.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"
import {
  batchBaseOffset,
  batchEndOffset,
  batchHeaderSizeBytes,
  batchSizeBytes,
  validateBatch
} from "@effectmq/schemas/record/RecordBatch"
import { type Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import { DiskError, type DiskService, readFully } from "../../../disk/Disk.js"
import type { FileHandles } from "./FileHandles.js"
import { readTurnsOf } from "./ReadTurns.js"
import type { Segment } from "./Segment.js"
import { type Chunk, ChunkBuilder, decodeChunk } from "./SegmentIndex.js"
import { corrupt } from "../../../disk/StorageFailure.js"

const pieceBytes = 1024 * 1024
const rebuiltChunkBytes = 4 * 1024 * 1024
const tablesBytesMax = 128 * 1024 * 1024

/** With long keys an index is as large as its segment, so it is read in parts. The marks of any chunk fit into one. */
const indexWindowBytes = 1024 * 1024

/** An estimate. The size of the index file would count its keys, which a table does not hold. */
const tableBytesOf = ({ sizeBytes }: Segment): number => 1024 + Math.ceil(sizeBytes / 1024)

/** Returns uninitialized memory of exactly this size. */
export type Allocate = (sizeBytes: number) => Buffer

export interface SegmentTable {
  readonly chunks: Array<Chunk>
}

/** Index of the first chunk that ends past `offset`; the count of chunks where there is none. */
export const chunkIndexOf = (table: SegmentTable, offset: number): number => {
  let low = 0
  let high = table.chunks.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (table.chunks[middle].endOffset > offset) high = middle
    else low = middle + 1
  }
  return low
}

/** Index of the last mark whose offset is not past `offset`, at least 0. */
export const markIndexOf = (chunk: Chunk, offset: number): number => {
  let low = 0
  let high = chunk.offsets.length - 1
  while (low < high) {
    const middle = (low + high + 1) >>> 1
    if (chunk.offsets[middle] <= offset) low = middle
    else high = middle - 1
  }
  return low
}

export class SegmentTables {
  /** The segments that could not be read, each with a message that names its file. */
  readonly damaged = new Map<Segment, string>()
  /** Called once for each of them. */
  onDamage: (message: string) => void = () => {}
  readonly #tableBySegment: Cache<Segment, Promise<SegmentTable>>

  constructor(
    readonly disk: DiskService,
    readonly handles: FileHandles,
    readonly directory: string,
    readonly tablesMax: number,
    readonly budget: Budget = noBudget
  ) {
    this.#tableBySegment = new Cache({ bytesMax: tablesBytesMax, entriesMax: tablesMax })
  }

  get(segment: Segment): Promise<SegmentTable> {
    let table = this.#tableBySegment.get(segment)
    if (table === undefined) {
      table = this.#load(segment, segment.sizeBytes, segment.indexBytes)
      table.catch(() => this.#tableBySegment.delete(segment))
    }
    // The segment may have grown since the last read.
    this.#tableBySegment.set(segment, table, tableBytesOf(segment))
    return table
  }

  /** Adds chunks that the segment has just grown by. */
  grown(segment: Segment, chunks: ReadonlyArray<Chunk>): void {
    this.#tableBySegment.get(segment)?.then(
      (table) => table.chunks.push(...chunks),
      () => undefined
    )
  }

  drop(segment: Segment): void {
    this.#tableBySegment.delete(segment)
    this.damaged.delete(segment)
  }

  /** An index that cannot be read counts as empty. */
  async #readIndex(segment: Segment, base: number, indexBytes: number) {
    const buffer = Buffer.allocUnsafe(Math.min(indexBytes - base, indexWindowBytes))
    const [count, fileBytes] = await this.handles
      .use(segment.indexPath(this.directory), "read", async (file) => {
        const count = await readFully(this.disk, file, buffer, base)
        return [count, count === indexWindowBytes ? Math.min(indexBytes, this.disk.sizeBytes(file)) : base + count]
      })
      .catch(() => [0, 0])
    noteAllocated(buffer.length)
    return { base, bytes: buffer.subarray(0, count), fileBytes }
  }

  async #load(segment: Segment, sizeBytes: number, indexBytes: number): Promise<SegmentTable> {
    let window = await this.#readIndex(segment, 0, indexBytes)
    const chunks: Array<Chunk> = []
    let at = 0
    let end = 0
    while (end < sizeBytes) {
      const decoded = decodeChunk(window.bytes, at - window.base, window.base, window.fileBytes)
      if (decoded === undefined && at > window.base && window.base + window.bytes.length < window.fileBytes) {
        window = await this.#readIndex(segment, at, indexBytes)
        continue
      }
      if (decoded === undefined || decoded.chunk.start !== end || decoded.chunk.end > sizeBytes) break
      chunks.push(decoded.chunk)
      at = decoded.next
      end = decoded.chunk.end
    }
    if (end < sizeBytes) await this.#rebuild(segment, end, sizeBytes, chunks)
    return { chunks }
  }

  async #rebuild(segment: Segment, start: number, end: number, chunks: Array<Chunk>): Promise<void> {
    const builder = new ChunkBuilder()
    let position = start
    let endOffset = -1
    builder.begin(start)
    await this.scan(segment, start, end, (bytes, at, sizeBytes) => {
      // What was written behind together has no gap, unless by compaction: a gap is where the shard was trimmed in between.
      const isGap = segment.generation === 0 && batchBaseOffset(bytes, at) !== endOffset
      if (builder.count > 0 && (isGap || builder.sizeBytes >= rebuiltChunkBytes)) {
        chunks.push(builder.chunk(undefined, undefined))
        builder.begin(position)
      }
      builder.add(bytes, at, sizeBytes, "none")
      endOffset = batchEndOffset(bytes, at)
      position += sizeBytes
    })
    if (builder.count > 0) chunks.push(builder.chunk(undefined, undefined))
  }

  /**
   * Reads `count` bytes of a segment's file. Rejects with `corrupt` where the file is shorter: what a segment says it has was synced.
   */
  readLog(segment: Segment, position: number, count: number, allocate: Allocate = Buffer.allocUnsafe): Promise<Buffer> {
    return readTurnsOf(this.budget).run(count, () => this.#readInto(allocate(count), segment, position))
  }

  async #readInto(bytes: Buffer, segment: Segment, position: number): Promise<Buffer> {
    const path = segment.logPath(this.directory)
    const got = await this.handles
      .use(path, "read", (file) => readFully(this.disk, file, bytes, position))
      .catch((error) => {
        if (!(error instanceof DiskError) || error.code === "ENOSPC") throw error
        throw this.noteDamage(
          segment,
          error.code === "ENOENT" ? corrupt(`${path} is missing; it had ${segment.sizeBytes} bytes`) : error
        )
      })
    if (got < bytes.length)
      throw this.noteDamage(segment, corrupt(`${path} ends at ${position + got}, before the ${segment.sizeBytes} bytes it had`))
    return bytes
  }

  /** Visits the batches between two positions in order, each checked against its checksum. The bytes are lent to the visit. */
  async scan(
    segment: Segment,
    start: number,
    end: number,
    visit: (bytes: Buffer, at: number, sizeBytes: number) => void,
    allocate?: Allocate
  ): Promise<void> {
    let position = start
    let wantedBytes = pieceBytes
    let offset = segment.baseOffset
    while (position < end) {
      const bytes = await this.readLog(segment, position, Math.min(wantedBytes, end - position), allocate)
      wantedBytes = pieceBytes
      let at = 0
      while (at + batchHeaderSizeBytes <= bytes.length) {
        const sizeBytes = this.checkedSize(segment, bytes, at, position + at, end)
        if (at + sizeBytes > bytes.length) {
          wantedBytes = Math.max(pieceBytes, sizeBytes)
          break
        }
        if (validateBatch(bytes, at, at + sizeBytes, "stored") !== undefined || batchBaseOffset(bytes, at) < offset) {
          throw this.damage(segment, position + at)
        }
        offset = batchEndOffset(bytes, at)
        visit(bytes, at, sizeBytes)
        at += sizeBytes
      }
      if (at === 0 && bytes.length === end - position) throw this.damage(segment, position)
      position += at
    }
  }

  /** Size of the batch at `at`; throws `corrupt` where it cannot be one. */
  checkedSize(segment: Segment, bytes: Buffer, at: number, position: number, end: number): number {
    const sizeBytes = batchSizeBytes(bytes, at)
    if (sizeBytes < batchHeaderSizeBytes || position + sizeBytes > end) throw this.damage(segment, position)
    return sizeBytes
  }

  damage(segment: Segment, position: number): Error {
    return this.noteDamage(segment, corrupt(`the batch at ${position} of ${segment.logPath(this.directory)} is damaged`))
  }

  /** Returns the error, for the caller to throw. */
  noteDamage(segment: Segment, error: Error): Error {
    if (segment.dropped || this.damaged.has(segment)) return error
    this.damaged.set(segment, error.message)
    this.onDamage(error.message)
    return error
  }
}

/**
 * Cold reads: batches of a segment from an offset on, with or without a key filter, and offsets by timestamp.
 *
 * Invariant: nothing is returned whose checksum and base offset were not checked. The checksum does not cover the base offset, so it is
 * compared with what the index says, or with the batch before.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"
import {
  batchBaseOffset,
  batchEndOffset,
  batchHeaderSizeBytes,
  batchMaxTimestampMs,
  validateBatch
} from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { finishInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { untilNextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { readFully } from "../../../disk/Disk.js"
import type { ReadOptions, ReadResult } from "../../../Shard.js"
import { batchPasses, type KeyFilter, offsetInBatch } from "../../../shards/BatchTail.js"
import { matchingBatches } from "./BatchKeys.js"
import { readTurnsOf } from "./ReadTurns.js"
import type { Segment } from "./Segment.js"
import { type Chunk, type ChunkDetails, decodeDetailsInSteps } from "./SegmentIndex.js"
import { type Allocate, chunkIndexOf, markIndexOf, type SegmentTables } from "./SegmentTables.js"

const pieceBytesMin = 64 * 1024
const pieceBytesMax = 4 * 1024 * 1024
/** Batches this near each other are read at once. */
const gapBytesMax = 32 * 1024
/** Chunks whose details are kept: each may come to a few megabytes. */
const detailsMax = 4
const detailsBytesMax = 128 * 1024 * 1024
/** Decoding larger details takes milliseconds, so it waits for a turn with room. */
const shortDetailsBytesMax = 64 * 1024

/** How many bytes to read from a mark on. The read does not end inside a large batch, whose beginning would be read in vain. */
const readBytesAt = (chunk: Chunk, mark: number, bytesMax: number): number => {
  const { positions } = chunk
  const wantedBytes = Math.min(Math.max(bytesMax + pieceBytesMin, pieceBytesMin), pieceBytesMax)
  const end = positions[mark] + wantedBytes
  let last = mark
  while (last + 1 < positions.length && positions[last + 1] <= end) last++
  const nextPosition = positions[last + 1] ?? chunk.end
  const cutsLargeBatch = nextPosition > end && nextPosition - positions[last] > 2 * pieceBytesMin
  return cutsLargeBatch && last > mark ? positions[last] - positions[mark] : wantedBytes
}

export class SegmentReader {
  readonly #cursor = new RecordCursor()
  /** Of the chunks that were read last: whoever reads on needs them again. */
  readonly #detailsByChunk = new Cache<Chunk, ChunkDetails>({
    bytesMax: () => this.tables.budget.of.chunkDetails.capped(detailsBytesMax),
    entriesMax: detailsMax
  })
  readonly #loadingByChunk = new Map<Chunk, Promise<ChunkDetails | undefined>>()

  constructor(readonly tables: SegmentTables) {}

  /**
   * Batches of the segment that hold `fromOffset` or later. `nextOffset` is at least the end of what was looked at, and never before
   * `fromOffset`. Without a key filter, all batches are in the memory that `allocate` returned last.
   */
  async read(segment: Segment, fromOffset: number, options: ReadOptions, allocate?: Allocate): Promise<ReadResult> {
    const table = await this.tables.get(segment)
    let result: ReadResult = { batches: [], nextOffset: fromOffset }
    for (let index = chunkIndexOf(table, fromOffset); index < table.chunks.length; index++) {
      const chunk = table.chunks[index]
      const from = Math.max(result.nextOffset, chunk.firstOffset)
      const details = options.keyFilter !== undefined || segment.generation > 0 ? await this.#details(segment, chunk) : undefined
      const reading =
        options.keyFilter !== undefined && details !== undefined
          ? this.#readMatching(segment, details, from, options.bytesMax, options.keyFilter)
          : this.#readRun(segment, chunk, details, from, options, allocate)
      const batches = await reading
      if (batches.length > 0) {
        const nextOffset = batchEndOffset(batches[batches.length - 1])
        return { batches, nextOffset }
      }
      result = { batches, nextOffset: Math.max(fromOffset, chunk.endOffset) }
    }
    // Compaction can leave a segment that ends later than its last record. A table that lags behind its segment says nothing of the rest.
    const end = table.chunks[table.chunks.length - 1]?.end ?? 0
    return end < segment.sizeBytes ? result : { batches: [], nextOffset: Math.max(fromOffset, segment.endOffset) }
  }

  async #details(segment: Segment, chunk: Chunk): Promise<ChunkDetails | undefined> {
    const place = chunk.details
    if (place === undefined) return undefined
    const known = this.#detailsByChunk.get(chunk)
    if (known !== undefined) return known
    // Details can be as large as their chunk, so readers that arrive together share one read.
    const loading =
      this.#loadingByChunk.get(chunk) ??
      this.#loadDetails(segment, chunk, place).finally(() => this.#loadingByChunk.delete(chunk))
    this.#loadingByChunk.set(chunk, loading)
    return loading
  }

  async #loadDetails(segment: Segment, chunk: Chunk, place: NonNullable<Chunk["details"]>): Promise<ChunkDetails | undefined> {
    const path = segment.indexPath(this.tables.directory)
    const { bytes, count } = await readTurnsOf(this.tables.budget).run(place.sizeBytes, async () => {
      const bytes = Buffer.allocUnsafe(place.sizeBytes)
      const reading = this.tables.handles.use(path, "read", (file) => readFully(this.tables.disk, file, bytes, place.position))
      return { bytes, count: await reading.catch(() => 0) }
    })
    if (count > shortDetailsBytesMax) await untilNextTurnOf("storage.segment-reader")
    const details = await finishInSteps("storage.segment-reader", decodeDetailsInSteps(chunk, bytes.subarray(0, count)))
    if (details === undefined) return undefined
    this.#detailsByChunk.set(chunk, details, count)
    return details
  }

  /** Reads on from the mark before `from`; at least one batch where the chunk has one that passes. */
  async #readRun(
    segment: Segment,
    chunk: Chunk,
    details: ChunkDetails | undefined,
    from: number,
    options: ReadOptions,
    allocate: Allocate | undefined
  ): Promise<Array<Buffer>> {
    const batches: Array<Buffer> = []
    const mark = markIndexOf(chunk, from)
    let position = chunk.positions[mark]
    let expected = chunk.offsets[mark]
    let ordinal = details?.batches.findIndex((batch) => batch.position === position) ?? 0
    let collectedBytes = 0
    let wantedBytes = readBytesAt(chunk, mark, options.bytesMax)
    while (position < chunk.end) {
      const bytes = await this.tables.readLog(segment, position, Math.min(wantedBytes, chunk.end - position), allocate)
      let at = 0
      // The batches before the damage are served, and the next read reports it.
      const damaged = () => (batches.length > 0 ? batches : Promise.reject(this.tables.damage(segment, position + at)))
      while (at < bytes.length) {
        if (at + batchHeaderSizeBytes > bytes.length) break
        const sizeBytes = this.tables.checkedSize(segment, bytes, at, position + at, chunk.end)
        const baseOffset = batchBaseOffset(bytes, at)
        const wanted = details === undefined ? expected : details.batches[ordinal]?.baseOffset
        const known = details !== undefined || segment.generation === 0
        if (known ? baseOffset !== wanted : baseOffset < expected) return damaged()
        if (at + sizeBytes > bytes.length) {
          wantedBytes = Math.max(wantedBytes, sizeBytes)
          break
        }
        if (batchEndOffset(bytes, at) > from) {
          if (batches.length > 0 && collectedBytes + sizeBytes > options.bytesMax) return batches
          if (validateBatch(bytes, at, at + sizeBytes, "stored") !== undefined) return damaged()
          const batch = bytes.subarray(at, at + sizeBytes)
          if (options.keyFilter === undefined || batchPasses(batch, options.keyFilter, this.#cursor)) {
            batches.push(batch)
            collectedBytes += sizeBytes
          }
        }
        expected = batchEndOffset(bytes, at)
        ordinal++
        at += sizeBytes
      }
      if (batches.length > 0) return batches
      if (at === 0 && bytes.length === chunk.end - position) throw this.tables.damage(segment, position)
      position += at
    }
    return batches
  }

  /** Reads the batches that have a key that passes, or keys that cannot be read. */
  async #readMatching(
    segment: Segment,
    details: ChunkDetails,
    from: number,
    bytesMax: number,
    filter: KeyFilter
  ): Promise<Array<Buffer>> {
    const matching = await matchingBatches(details, from, bytesMax, filter)
    const batches: Array<Buffer> = []
    for (let first = 0, last = 0; first < matching.length; first = last + 1) {
      const start = matching[first].position
      for (last = first; last + 1 < matching.length; last++) {
        const end = matching[last].position + matching[last].sizeBytes
        const next = matching[last + 1]
        if (next.position - end > gapBytesMax || next.position + next.sizeBytes - start > pieceBytesMax) break
      }
      const run = await this.tables.readLog(segment, start, matching[last].position + matching[last].sizeBytes - start)
      for (const batch of matching.slice(first, last + 1)) {
        const at = batch.position - start
        const end = at + batch.sizeBytes
        if (validateBatch(run, at, end, "stored") !== undefined || batchBaseOffset(run, at) !== batch.baseOffset) {
          throw this.tables.damage(segment, batch.position)
        }
        batches.push(run.subarray(at, end))
      }
    }
    return batches
  }

  /** First offset of the segment whose record is not older; undefined where there is none. */
  async offsetForTimestamp(segment: Segment, timestampMs: number): Promise<number | undefined> {
    const table = await this.tables.get(segment)
    for (const chunk of table.chunks) {
      if (chunk.maxTimestampMs < timestampMs) continue
      // The first mark need not have it: a batch that compaction has emptied keeps its timestamp.
      for (let mark = 0; mark < chunk.positions.length; mark++) {
        if (chunk.maxTimestampsMs[mark] < timestampMs) continue
        let found: number | undefined
        await this.tables.scan(segment, chunk.positions[mark], chunk.positions[mark + 1] ?? chunk.end, (bytes, at, sizeBytes) => {
          if (found !== undefined || batchMaxTimestampMs(bytes, at) < timestampMs) return
          const batch = bytes.subarray(at, at + sizeBytes)
          const offset = offsetInBatch(batch, timestampMs)
          if (offset < batchEndOffset(batch)) found = offset
        })
        if (found !== undefined) return found
      }
    }
    return undefined
  }
}

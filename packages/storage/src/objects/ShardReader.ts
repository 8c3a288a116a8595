/**
 * Reads a shard's batches out of its runs. For a reader that continues where its last read ended, the next blocks are requested ahead.
 *
 * If the cache cannot hold a block for each reader, every read would load its whole block again. So a reader whose block has left the cache
 * gets only the parts that it asks for, for a while.
 */
import { untilNextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { type ShardId, shardIdToString } from "@effectmq/schemas/ShardId"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { ReadOptions, ReadResult } from "../Shard.js"
import { batchPasses } from "../shards/BatchTail.js"
import { type BlockReader, pageBytes } from "./BlockReader.js"
import { isOfLog } from "./ObjectNames.js"
import { type Run, runBytes, runIndexOf } from "./Run.js"
import type { Block } from "./Segment.js"

interface StoredRuns {
  readonly id: ShardId
  readonly runs: ReadonlyArray<Run>
}

/** Looked through at once before others get their turn. */
const turnBytes = 1024 * 1024
/** The readers whose positions are remembered. */
const readersMax = 1024
/** With more readers than this, nothing is read ahead. */
const aheadReadersMax = 32
/** After so many bytes in parts, a reader tries whole blocks again. */
const partsBytes = 32 * 1024 * 1024
/** Shorter parts would take too many requests. */
const partBytesMin = 256 * 1024

/** What is remembered between the reads of one reader. */
interface Reader {
  /** Counts the reads of all readers. */
  readNumber: number
  /** The position of its next batch, if that is inside a block. `wasKept` says that the block was loaded into the cache. */
  inside: { readonly object: string; readonly position: number; readonly wasKept: boolean } | undefined
  /** How much it still reads in parts. */
  partsBytesLeft: number
}

export class ShardReader {
  private readonly cursor = new RecordCursor()
  /** By the offset and the shard at which they are expected to continue. */
  private readonly readers = new Map<string, Reader>()
  private readCount = 0
  /** The number of reads between the last two of one reader. Unlike `readers`, it leaves out the readers that have stopped. */
  private activeCount = 1

  constructor(
    private readonly blocks: BlockReader,
    private readonly readAheadBytesMax: () => number
  ) {}

  private readAheadBytes(): number {
    return Math.min(this.readAheadBytesMax(), this.blocks.aheadBytesOf(this.activeCount))
  }

  /** Batches from an offset on that is not past `limitOffset`, the end of the runs. */
  async read(shard: StoredRuns, fromOffset: number, limitOffset: number, options: ReadOptions): Promise<ReadResult> {
    const runs = shard.runs
    const first = runIndexOf(runs, fromOffset)
    const isBehind = first < runs.length - 1
    if (isBehind) this.readCount++
    const name = shardIdToString(shard.id)
    const known = this.readers.get(`${fromOffset} ${name}`)
    this.readers.delete(`${fromOffset} ${name}`)
    if (known !== undefined && isBehind) {
      const readsBetween = this.readCount - known.readNumber
      this.activeCount = Math.min(readsBetween, this.readers.size + 1, aheadReadersMax)
      if (readsBetween <= aheadReadersMax && known.partsBytesLeft <= 0)
        void this.readAhead(shard, runs, first, fromOffset).catch(() => {})
    }
    const reader = known ?? { readNumber: 0, inside: undefined, partsBytesLeft: 0 }
    reader.readNumber = this.readCount
    const result = await this.collect(shard, runs, first, fromOffset, limitOffset, options, reader)
    if (result.nextOffset < limitOffset) this.readers.set(`${result.nextOffset} ${name}`, reader)
    for (const oldest of this.readers.keys()) {
      if (this.readers.size <= readersMax) break
      this.readers.delete(oldest)
    }
    return result
  }

  private async collect(
    { id }: StoredRuns,
    runs: ReadonlyArray<Run>,
    first: number,
    fromOffset: number,
    limitOffset: number,
    { bytesMax, keyFilter }: ReadOptions,
    reader: Reader
  ): Promise<ReadResult> {
    const { inside } = reader
    reader.inside = undefined
    const batches: Array<Uint8Array> = []
    let bytes = 0
    let seenBytes = 0
    let nextOffset = fromOffset
    let aheadEnd = 0
    for (let index = first; index < runs.length; index++) {
      const run = runs[index]
      const known = this.blocks.blocksOf(id, run)
      for (const block of known instanceof Promise ? await known : known) {
        if (block.endOffset <= nextOffset) continue
        if (keyFilter !== undefined && block.keys?.some(keyFilter) === false) {
          nextOffset = block.endOffset
          continue
        }
        const isInside = inside?.object === run.object && inside.position > block.start && inside.position < block.end
        const start = nextOffset <= block.firstOffset ? block.start : isInside ? inside.position : undefined
        const isLarge = block.end - block.start > Math.max(pageBytes, bytesMax)
        const mayUseParts =
          isLarge && keyFilter === undefined && bytesMax >= partBytesMin && (isInside || reader.partsBytesLeft > 0)
        if (mayUseParts && start !== undefined && !this.blocks.has(id, run.object, block)) {
          if (batches.length > 0) return { batches, nextOffset }
          if (isInside && inside.wasKept) reader.partsBytesLeft = partsBytes
          return this.readPart(id, run.object, block, start, bytesMax, reader)
        }
        const loading = this.blocks.read(id, run.object, block)
        // Small runs are in different objects. Those that this read will need are requested together.
        if (loading instanceof Promise && isOfLog(run.object) && index >= aheadEnd)
          aheadEnd = this.requestRuns(id, runs, index, bytesMax - bytes)
        const tail = loading instanceof Promise ? await loading : loading
        const firstAt = tail.indexOf(nextOffset)
        let position = start ?? block.start
        if (start === undefined) for (let at = 0; at < firstAt; at++) position += tail.at(at).length
        const stopped = (): ReadResult => {
          reader.inside = { object: run.object, position, wasKept: true }
          return { batches, nextOffset }
        }
        for (let at = firstAt; at < tail.count; at++) {
          const batch = tail.at(at)
          seenBytes += batch.length
          if (keyFilter === undefined || batchPasses(batch, keyFilter, this.cursor)) {
            if (batches.length > 0 && bytes + batch.length > bytesMax) return stopped()
            batches.push(batch)
            bytes += batch.length
          }
          nextOffset = batchEndOffset(batch)
          position += batch.length
          if (batches.length > 0 && bytes >= bytesMax) return stopped()
        }
        nextOffset = Math.max(nextOffset, block.endOffset)
        if (seenBytes < turnBytes) continue
        seenBytes = 0
        await untilNextTurnOf("storage.shard-reader")
      }
    }
    return { batches, nextOffset: Math.max(nextOffset, limitOffset) }
  }

  private async readPart(
    id: ShardId,
    object: string,
    block: Block,
    start: number,
    bytesMax: number,
    reader: Reader
  ): Promise<ReadResult> {
    const tail = await this.blocks.part(id, object, block, start, bytesMax)
    const batches = Array.from({ length: tail.count }, (_, at) => tail.at(at))
    const sizeBytes = batches.reduce((sum, { length }) => sum + length, 0)
    reader.partsBytesLeft -= sizeBytes
    reader.inside = { object, position: start + sizeBytes, wasKept: false }
    return { batches, nextOffset: start + sizeBytes === block.end ? block.endOffset : batchEndOffset(batches[tail.count - 1]) }
  }

  /** Asks for runs of logs from `first` on, until they hold `bytesMax`. Returns the index of the first run that it did not ask for. */
  private requestRuns(id: ShardId, runs: ReadonlyArray<Run>, first: number, bytesMax: number): number {
    let index = first
    const aheadBytes = this.readAheadBytes()
    for (let bytes = 0, fetchedBytes = 0; index < runs.length && bytes < bytesMax && fetchedBytes < aheadBytes; index++) {
      const run = runs[index]
      if (!isOfLog(run.object)) break
      bytes += runBytes(run)
      fetchedBytes += Math.max(pageBytes, runBytes(run))
      const loading = this.blocks.read(id, run.object, run)
      if (loading instanceof Promise) loading.catch(() => {})
    }
    return index
  }

  /** Asks for the next blocks; those that are at hand cost nothing. */
  private async readAhead({ id }: StoredRuns, runs: ReadonlyArray<Run>, first: number, fromOffset: number): Promise<void> {
    let restBytes = this.readAheadBytes()
    for (let index = first; index < runs.length; index++) {
      const run = runs[index]
      const known = this.blocks.blocksOf(id, run)
      for (const block of known instanceof Promise ? await known : known) {
        if (block.endOffset <= fromOffset) continue
        const sizeBytes = Math.max(block.end - block.start, isOfLog(run.object) ? pageBytes : 0)
        if (restBytes <= 0 || sizeBytes > this.blocks.aheadBytesOf(this.activeCount)) return
        restBytes -= sizeBytes
        const loading = this.blocks.read(id, run.object, block)
        // Whoever needs the block meets the error himself.
        if (loading instanceof Promise) loading.catch(() => {})
      }
    }
  }

  /** First offset before `limitOffset` whose record is not older; undefined where there is none. */
  async offsetForTimestamp({ id, runs }: StoredRuns, timestampMs: number, limitOffset: number): Promise<number | undefined> {
    for (const run of runs) {
      if (run.maxTimestampMs < timestampMs) continue
      const blocks: ReadonlyArray<Block> = await this.blocks.blocksOf(id, run)
      for (const block of blocks) {
        if (block.maxTimestampMs < timestampMs) continue
        const found = (await this.blocks.read(id, run.object, block)).offsetForTimestamp(timestampMs, limitOffset)
        if (found !== undefined) return found
      }
    }
    return undefined
  }
}

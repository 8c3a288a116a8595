/**
 * Reads a shard's batches out of its runs. Whoever reads on where his last read ended finds the next blocks on their way.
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
const readersMax = 32

export class ShardReader {
  private readonly cursor = new RecordCursor()
  /** The shards and offsets at which readers are expected to read on. */
  private readonly expected = new Set<string>()

  constructor(
    private readonly blocks: BlockReader,
    private readonly readAheadBytesMax: () => number
  ) {}

  private readAheadBytes(): number {
    return Math.min(this.readAheadBytesMax(), this.blocks.aheadBytesOf(Math.max(1, this.expected.size)))
  }

  /** Batches from an offset on that is not past `limitOffset`, the end of the runs. */
  async read(shard: StoredRuns, fromOffset: number, limitOffset: number, options: ReadOptions): Promise<ReadResult> {
    const runs = shard.runs
    const first = runIndexOf(runs, fromOffset)
    if (first >= runs.length - 1) return this.collect(shard, runs, first, fromOffset, limitOffset, options)
    const name = shardIdToString(shard.id)
    if (this.expected.delete(`${fromOffset} ${name}`)) void this.readAhead(shard, runs, first, fromOffset).catch(() => {})
    const result = await this.collect(shard, runs, first, fromOffset, limitOffset, options)
    this.expected.add(`${result.nextOffset} ${name}`)
    for (const oldest of this.expected) {
      if (this.expected.size <= readersMax) break
      this.expected.delete(oldest)
    }
    return result
  }

  private async collect(
    { id }: StoredRuns,
    runs: ReadonlyArray<Run>,
    first: number,
    fromOffset: number,
    limitOffset: number,
    { bytesMax, keyFilter }: ReadOptions
  ): Promise<ReadResult> {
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
        const loading = this.blocks.read(id, run.object, block)
        // Small runs are in different objects. Those that this read will need are requested together.
        if (loading instanceof Promise && isOfLog(run.object) && index >= aheadEnd)
          aheadEnd = this.requestRuns(id, runs, index, bytesMax - bytes)
        const tail = loading instanceof Promise ? await loading : loading
        for (let at = tail.indexOf(nextOffset); at < tail.count; at++) {
          const batch = tail.at(at)
          seenBytes += batch.length
          if (keyFilter === undefined || batchPasses(batch, keyFilter, this.cursor)) {
            if (batches.length > 0 && bytes + batch.length > bytesMax) return { batches, nextOffset }
            batches.push(batch)
            bytes += batch.length
          }
          nextOffset = batchEndOffset(batch)
          if (batches.length > 0 && bytes >= bytesMax) return { batches, nextOffset }
        }
        nextOffset = Math.max(nextOffset, block.endOffset)
        if (seenBytes < turnBytes) continue
        seenBytes = 0
        await untilNextTurnOf("storage.shard-reader")
      }
    }
    return { batches, nextOffset: Math.max(nextOffset, limitOffset) }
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
        if (restBytes <= 0 || sizeBytes > this.blocks.aheadBytesOf(Math.max(1, this.expected.size))) return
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

/**
 * Blocks out of the object store, as batches whose checksums were looked at: from memory, else from the disk of this node, else by a
 * ranged read. Who asks for a block that is on its way gets the same one.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import {
  batchBaseOffset,
  batchEndOffset,
  batchHeaderSizeBytes,
  batchSizeBytes,
  validateBatch
} from "@effectmq/schemas/record/RecordBatch"
import { StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { BatchTail } from "../BatchTail.js"
import type { DiskCache } from "./DiskCache.js"
import { LeastRecent } from "./LeastRecent.js"
import { isOfLog, objectKey } from "./ObjectNames.js"
import type { Run } from "./Run.js"
import { type Block, decodeIndex } from "./Segment.js"
import type { StoreCalls } from "./StoreCalls.js"

type Range = Pick<Block, "start" | "end" | "firstOffset" | "endOffset">

/** The batches that fill a range of offsets. Throws `corrupt`. */
const batchesOf = (name: string, bytes: Buffer, { firstOffset, endOffset }: Range): BatchTail => {
  const tail = new BatchTail()
  let expected = firstOffset
  for (let at = 0; at < bytes.length; ) {
    const end = at + batchHeaderSizeBytes > bytes.length ? bytes.length + 1 : at + batchSizeBytes(bytes, at)
    const isWhole = end <= bytes.length && validateBatch(bytes, at, end, "stored") === undefined
    if (!isWhole || batchBaseOffset(bytes, at) < expected || batchEndOffset(bytes, at) > endOffset)
      throw definiteError({ reason: "corrupt", message: `${name} is damaged at byte ${at} of its batches` })
    expected = batchEndOffset(bytes, at)
    tail.push(bytes.subarray(at, end))
    at = end
  }
  return tail
}

export class BlockReader {
  private readonly blocks: LeastRecent<BatchTail>
  private readonly indexes = new LeastRecent<ReadonlyArray<Block>>(() => 16 * 1024 * 1024)
  private readonly loading = new Map<string, Promise<BatchTail>>()

  constructor(
    private readonly calls: StoreCalls,
    bytesMax: () => number,
    private readonly disk: DiskCache | undefined
  ) {
    this.blocks = new LeastRecent(bytesMax)
  }

  /** The blocks of a run: one in an object of a log. */
  blocksOf(id: ShardId, run: Run): ReadonlyArray<Block> | Promise<ReadonlyArray<Block>> {
    if (isOfLog(run.object)) return [{ ...run, keys: undefined }]
    const key = objectKey(id, run.object)
    return this.indexes.get(key) ?? this.loadIndex(key, run)
  }

  private async loadIndex(key: string, run: Run): Promise<ReadonlyArray<Block>> {
    const { bytes } = await this.calls.run(this.calls.store.get(key, { start: run.end, end: run.end + run.indexBytes }))
    const blocks = decodeIndex(key, run, bytes)
    this.indexes.set(key, blocks, run.indexBytes)
    return blocks
  }

  /** What was just written is kept for those who follow. */
  keep(id: ShardId, run: Run, batches: ReadonlyArray<Uint8Array>): void {
    const tail = new BatchTail()
    for (const batch of batches) tail.push(batch)
    this.blocks.set(`${objectKey(id, run.object)}@${run.start}`, tail, tail.sizeBytes)
  }

  /** `passing` blocks are not kept: whoever reads all of a shard once would drive out what others read. */
  read(id: ShardId, object: string, range: Range, use: "kept" | "passing" = "kept"): BatchTail | Promise<BatchTail> {
    const key = objectKey(id, object)
    const name = `${key}@${range.start}`
    const known = this.blocks.get(name) ?? this.loading.get(name)
    if (known !== undefined) return known
    const loading = this.load(key, name, range, use).finally(() => this.loading.delete(name))
    this.loading.set(name, loading)
    return loading
  }

  private async load(key: string, name: string, range: Range, use: "kept" | "passing"): Promise<BatchTail> {
    const onDisk = await this.disk?.get(name)
    if (onDisk !== undefined) {
      try {
        if (onDisk.length === range.end - range.start) return this.loaded(name, batchesOf(name, onDisk, range), use)
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
      }
      this.disk?.delete(name)
    }
    const { bytes } = await this.calls.run(this.calls.store.get(key, { start: range.start, end: range.end }))
    if (bytes.length !== range.end - range.start)
      throw definiteError({ reason: "corrupt", message: `${key} ends before its batches do` })
    const tail = batchesOf(name, bytes, range)
    if (use === "kept") void this.disk?.put(name, bytes)
    return this.loaded(name, tail, use)
  }

  private loaded(name: string, tail: BatchTail, use: "kept" | "passing"): BatchTail {
    if (use === "kept") this.blocks.set(name, tail, tail.sizeBytes)
    return tail
  }
}

/** For whoever reads a run once. */
export async function* batchesOfRun(reader: BlockReader, id: ShardId, run: Run): AsyncGenerator<Uint8Array> {
  for (const block of await reader.blocksOf(id, run)) {
    const tail = await reader.read(id, run.object, block, "passing")
    for (let at = 0; at < tail.count; at++) yield tail.at(at)
  }
}

export const hasBatch = async (
  reader: BlockReader,
  id: ShardId,
  run: Run,
  test: (id: ShardId, batch: Uint8Array) => boolean
): Promise<boolean> => {
  for await (const batch of batchesOfRun(reader, id, run)) if (test(id, batch)) return true
  return false
}

/**
 * Blocks out of the object store, as batches whose checksums were looked at: from memory, else from the disk of this node, else by a
 * ranged read. Who asks for a block that is on its way gets the same one.
 *
 * Small runs in log objects and shared objects are cut out of aligned pages, which the readers of all shards share.
 *
 * The cache and the requests that are under way each keep to a share of the memory budget. A request waits for its share.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import type { ShardId } from "@effectmq/schemas/ShardId"
import {
  batchBaseOffset,
  batchEndOffset,
  batchHeaderSizeBytes,
  batchSizeBytes,
  validateBatch
} from "@effectmq/schemas/record/RecordBatch"
import { perBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import { StorageError } from "../StorageError.js"
import { definiteError } from "../WriteOutcome.js"
import { BatchTail } from "../shards/BatchTail.js"
import type { DiskCache } from "./DiskCache.js"
import { isOfLog, objectKey } from "./ObjectNames.js"
import type { Run } from "./Run.js"
import { type Block, bytesOf, decodeIndex } from "./Segment.js"
import type { StoreCalls } from "../objectStores/StoreCalls.js"

type Range = Pick<Block, "start" | "end" | "firstOffset" | "endOffset">

/** Requests to the store cost money, so unused blocks stay longer than the entries of other caches. */
const idleMs = 15 * 60_000

/** A reader that goes through one shard after another needs a page of each shared object in the cache, so pages are smaller than blocks. */
export const pageBytes = 1024 * 1024

interface Page {
  readonly bytes: Buffer
  /** The runs in it that have been checked, by their position in the object. */
  readonly batchesByStart: Map<number, BatchTail>
}

/** The batches that fill a range of offsets. Throws `corrupt`. */
export const batchesOf = (name: string, bytes: Buffer, range: Range): BatchTail => {
  const { firstOffset, endOffset } = range
  if (bytes.length !== range.end - range.start)
    throw definiteError({ reason: "corrupt", message: `${name} ends before its batches do` })
  const tail = new BatchTail()
  let expected = firstOffset
  for (let at = 0; at < bytes.length;) {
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

const wholeBatchesBytesOf = (bytes: Buffer): number => {
  let end = 0
  while (end + batchHeaderSizeBytes <= bytes.length) {
    const sizeBytes = batchSizeBytes(bytes, end)
    if (sizeBytes < batchHeaderSizeBytes || end + sizeBytes > bytes.length) break
    end += sizeBytes
  }
  return end
}

const runName = (id: ShardId, run: Run): string => `${objectKey(id, run.object)}@${run.start}`

/** A response is in memory as the pieces that the socket gave, and once more joined. */
const copiesOfResponse = 2

/** The requests of all readers of a node, in the order of their arrival. The last one to begin may exceed the share. */
const requestsOf = perBudget(
  ({ of }) => new FairQueue({ runningMax: () => (of.objectReads.isFull ? 0 : Number.POSITIVE_INFINITY) })
)

export class BlockReader {
  /** Blocks are named `<key>@<position>`, and pages `<key>#<number>`. */
  private readonly blocks: Cache<string, BatchTail | Page>
  private readonly loadingPages = new Map<string, Promise<Page>>()
  private readonly indexes = new Cache<string, ReadonlyArray<Block>>({
    bytesMax: () => this.calls.budget.of.objectIndexes.capped(16 * 1024 * 1024),
    idleMs
  })
  private readonly loadingIndexes = new Map<string, Promise<ReadonlyArray<Block>>>()
  private readonly loading = new Map<string, Promise<BatchTail>>()

  constructor(
    private readonly calls: StoreCalls,
    bytesMax: () => number,
    private readonly disk: DiskCache | undefined
  ) {
    this.blocks = new Cache({ bytesMax: () => calls.budget.of.objectCache.capped(bytesMax()), idleMs })
  }

  /** How much one of so many readers may request before it needs it. More would wait, or leave the cache before it is read. */
  aheadBytesOf(readerCount: number): number {
    const { objectCache, objectReads } = this.calls.budget.of
    return Math.min(objectReads.freeBytes / copiesOfResponse, objectCache.bytesMax / 2 / readerCount)
  }

  /** `load` allocates so many bytes. It must not wait for another load. */
  private async inTurn<A>(sizeBytes: number, load: () => Promise<A>): Promise<A> {
    const { budget } = this.calls
    const [bytes, { objectReads }] = [copiesOfResponse * sizeBytes, budget.of]
    const turn = Promise.withResolvers<void>()
    let isWaiting = true
    const leave = requestsOf(budget).enter({ tenant: "" }, () => {
      objectReads.take(bytes)
      isWaiting = false
      turn.resolve()
    })
    try {
      if (isWaiting) await turn.promise
      return await load()
    } finally {
      objectReads.release(bytes)
      noteAllocated(bytes)
      leave()
    }
  }

  /** The blocks of a run: one in an object of a log. */
  blocksOf(id: ShardId, run: Run): ReadonlyArray<Block> | Promise<ReadonlyArray<Block>> {
    if (isOfLog(run.object)) return [{ ...run, keys: undefined }]
    const key = objectKey(id, run.object)
    const known = this.indexes.get(key) ?? this.loadingIndexes.get(key)
    if (known !== undefined) return known
    const loading = this.loadIndex(key, run).finally(() => this.loadingIndexes.delete(key))
    this.loadingIndexes.set(key, loading)
    return loading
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
    this.blocks.set(runName(id, run), tail, tail.sizeBytes)
  }

  /** The batches of a whole run of a log, if they are in memory. */
  kept(id: ShardId, run: Run): BatchTail | undefined {
    return isOfLog(run.object) ? (this.blocks.get(runName(id, run)) as BatchTail | undefined) : undefined
  }

  /** Keeps a shared object that was just written. Each page is a copy, so that it does not keep the others in memory. */
  keepPages(key: string, bytes: Buffer): void {
    for (let number = 0; number * pageBytes < bytes.length; number++) {
      const page = Buffer.from(bytes.subarray(number * pageBytes, (number + 1) * pageBytes))
      this.blocks.set(`${key}#${number}`, { bytes: page, batchesByStart: new Map() }, page.length)
    }
  }

  /** Drops runs that were replaced. */
  forget(id: ShardId, runs: ReadonlyArray<Run>): void {
    for (const run of runs) this.blocks.delete(runName(id, run))
  }

  /** `passing` blocks are not kept: whoever reads all of a shard once would drive out what others read. */
  read(id: ShardId, object: string, range: Range, use: "kept" | "passing" = "kept"): BatchTail | Promise<BatchTail> {
    const key = objectKey(id, object)
    const name = `${key}@${range.start}`
    const known = (this.blocks.get(name) as BatchTail | undefined) ?? this.loading.get(name)
    if (known !== undefined) return known
    const pageName = `${key}#${Math.floor(range.start / pageBytes)}`
    const page = isOfLog(object) ? (this.blocks.get(pageName) as Page | undefined) : undefined
    const checked = page?.batchesByStart.get(range.start)
    if (checked !== undefined) return checked
    const isSmall = range.end - range.start < pageBytes
    const isPaged = page !== undefined || (isOfLog(object) && isSmall && use === "kept")
    const load = isPaged ? this.cut(key, name, range) : this.load(key, name, range, use)
    const loading = load.finally(() => this.loading.delete(name))
    this.loading.set(name, loading)
    return loading
  }

  /** Whether a block that is too large for pages can be read without a further request. */
  has(id: ShardId, object: string, { start }: Range): boolean {
    const name = `${objectKey(id, object)}@${start}`
    return this.blocks.has(name) || this.loading.has(name) || this.disk?.has(name) === true
  }

  /** The batches of a block from the position `start` on that fit into `bytesMax`, and at least one. They are not kept. */
  async part(id: ShardId, object: string, block: Range, start: number, bytesMax: number): Promise<BatchTail> {
    const key = objectKey(id, object)
    const get = async (sizeBytes: number) => {
      const range = { start, end: Math.min(block.end, start + sizeBytes) }
      return (await this.inTurn(range.end - start, () => this.calls.run(this.calls.store.get(key, range)))).bytes
    }
    let bytes = await get(bytesMax)
    if (bytes.length >= batchHeaderSizeBytes && batchSizeBytes(bytes, 0) > bytes.length)
      bytes = await get(batchSizeBytes(bytes, 0))
    // Without a whole batch, the check of all bytes reports the damage.
    const sizeBytes = wholeBatchesBytesOf(bytes) || Math.max(bytes.length, 1)
    return batchesOf(`${key}@${start}`, bytes.subarray(0, sizeBytes), { ...block, start, end: start + sizeBytes })
  }

  /** A run out of the pages that hold it. */
  private async cut(key: string, name: string, range: Range): Promise<BatchTail> {
    const first = Math.floor(range.start / pageBytes)
    const numbers = Array.from({ length: Math.ceil(range.end / pageBytes) - first }, (_, index) => first + index)
    const pages = await Promise.all(numbers.map((number) => this.page(key, number)))
    const pieces = pages.map(({ bytes }) => bytes)
    try {
      const tail = batchesOf(name, bytesOf(pieces, range.start - first * pageBytes, range.end - first * pageBytes), range)
      if (pages.length === 1) pages[0].batchesByStart.set(range.start, tail)
      return pages.length === 1 ? tail : this.loaded(name, tail, "kept")
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
    }
    // The copy on this node's disk may be the damaged one.
    for (const number of numbers) {
      this.blocks.delete(`${key}#${number}`)
      this.disk?.delete(`${key}#${number}`)
    }
    return this.load(key, name, range, "kept")
  }

  private page(key: string, number: number): Page | Promise<Page> {
    const name = `${key}#${number}`
    const known = (this.blocks.get(name) as Page | undefined) ?? this.loadingPages.get(name)
    if (known !== undefined) return known
    const load = async () => {
      const range = { start: number * pageBytes, end: (number + 1) * pageBytes }
      const onDisk = await this.disk?.get(name)
      const bytes = onDisk ?? (await this.calls.run(this.calls.store.get(key, range))).bytes
      if (onDisk === undefined) void this.disk?.put(name, bytes)
      const page: Page = { bytes, batchesByStart: new Map() }
      this.blocks.set(name, page, bytes.length)
      return page
    }
    const loading = this.inTurn(pageBytes, load).finally(() => this.loadingPages.delete(name))
    this.loadingPages.set(name, loading)
    return loading
  }

  private load(key: string, name: string, range: Range, use: "kept" | "passing"): Promise<BatchTail> {
    return this.inTurn(range.end - range.start, () => this.loadNow(key, name, range, use))
  }

  private async loadNow(key: string, name: string, range: Range, use: "kept" | "passing"): Promise<BatchTail> {
    const onDisk = await this.disk?.get(name)
    if (onDisk !== undefined) {
      try {
        return this.loaded(name, batchesOf(name, onDisk, range), use)
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
      }
      this.disk?.delete(name)
    }
    const { bytes } = await this.calls.run(this.calls.store.get(key, { start: range.start, end: range.end }))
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

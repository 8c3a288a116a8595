/**
 * Reads by key from an encrypted shard, whose engine cannot index keys. The first reader of a range decrypts all of it and leaves its key
 * index in memory. Later readers decrypt only the batches that they want.
 *
 * Invariant: the ranges of a shard are in order, do not overlap, and cut no batch. Compaction only removes keys, so an index never misses one.
 */
import { LeastRecent } from "@effectmq/runtime/caches/LeastRecent"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { batchBaseOffset, batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import * as Effect from "effect/Effect"
import { batchTest } from "../../KeyPatterns.js"
import type { ReadResult, Shard } from "../../Shard.js"
import type { OffsetOutOfRange, StorageError } from "../../StorageError.js"
import type { KeyFilter } from "../../shards/BatchTail.js"
import { matchingBatches } from "../file/segments/BatchKeys.js"
import { ChunkBuilder, type ChunkDetails, decodeDetails } from "../file/segments/SegmentIndex.js"

type Read = Effect.Effect<ReadResult, StorageError | OffsetOutOfRange>
export type Decrypt = (result: ReadResult) => Effect.Effect<ReadResult, StorageError>

interface IndexedRange {
  readonly from: number
  readonly to: number
  readonly details: ChunkDetails
}

const rangeBytes = 1024 * 1024
/** Less is decrypted again rather than indexed. */
const rangeBatchesMin = 8
/** Batches that are closer than this are read together. */
const gapBytesMax = 64 * 1024
const indexBytesMax = 64 * 1024 * 1024

/** The indexes of all shards of an engine share one limit. */
export class KeyIndexes {
  private readonly dropByName = new Map<string, () => void>()
  private readonly held = new LeastRecent<true>(
    () => indexBytesMax,
    (name) => {
      this.dropByName.get(name)?.()
      this.dropByName.delete(name)
    }
  )
  private count = 0

  add({ batches, keys }: ChunkDetails, encodedBytes: number, drop: () => void): void {
    const name = String(this.count++)
    this.dropByName.set(name, drop)
    this.held.set(name, true, encodedBytes * 4 + batches.length * 128 + keys.length * 192)
  }
}

export class KeySearch {
  private readonly ranges: Array<IndexedRange> = []
  /** A fleet that returns at once builds each index once. */
  private readonly indexing = inTurns(1)

  constructor(
    private readonly stored: Shard,
    private readonly decrypt: Decrypt,
    private readonly indexes: KeyIndexes
  ) {}

  /** Like the engines, it goes on until it has found something or nothing is left. */
  read(fromOffset: number, bytesMax: number, filter: KeyFilter): Read {
    return Effect.gen({ self: this }, function* () {
      const { stored } = this
      const isReadable =
        Number.isInteger(fromOffset) && fromOffset >= stored.startOffset() && fromOffset < stored.committedOffset()
      if (!isReadable) return yield* Effect.flatMap(stored.read(fromOffset, { bytesMax }), this.decrypt)
      for (let offset = fromOffset; ;) {
        const search = (otherwise: Read) => {
          const range = this.ranges[this.indexOf(offset)]
          return range !== undefined && range.from <= offset ? this.readIndexed(range, offset, bytesMax, filter) : otherwise
        }
        const scan = Effect.suspend(() => this.scan(offset, bytesMax, filter))
        const result = yield* search(this.indexing(Effect.suspend(() => search(scan))))
        if (result.batches.length > 0 || result.nextOffset >= stored.committedOffset()) return result
        offset = Math.max(result.nextOffset, stored.startOffset())
        yield* nextTurnOf("storage.key-search")
      }
    })
  }

  /** Of the first range that ends past the offset. */
  private indexOf(offset: number): number {
    let low = 0
    for (let high = this.ranges.length; low < high;) {
      const middle = (low + high) >>> 1
      if (this.ranges[middle].to > offset) high = middle
      else low = middle + 1
    }
    return low
  }

  private readIndexed({ details, to }: IndexedRange, offset: number, bytesMax: number, filter: KeyFilter): Read {
    return Effect.gen({ self: this }, function* () {
      const matching = yield* Effect.promise(() => matchingBatches(details, offset, bytesMax, filter))
      if (matching.length === 0) return { batches: [], nextOffset: to }
      const [first] = matching
      const gapAt = matching.findIndex((one, at) => at > 0 && one.position - matching[at - 1].position > gapBytesMax)
      const wanted = gapAt < 0 ? matching : matching.slice(0, gapAt)
      const last = wanted[wanted.length - 1]
      const from = Math.max(offset, first.baseOffset, this.stored.startOffset())
      // Encryption has made them larger.
      const spanBytes = 2 * (last.position - first.position) + last.sizeBytes
      const read = yield* this.stored.read(from, { bytesMax: spanBytes })
      const offsets = new Set(wanted.map(({ baseOffset }) => baseOffset))
      const batches = read.batches.filter((batch) => offsets.has(batchBaseOffset(batch)))
      return yield* this.decrypt({ batches, nextOffset: Math.max(from, Math.min(read.nextOffset, last.endOffset)) })
    })
  }

  private scan(offset: number, bytesMax: number, filter: KeyFilter): Read {
    return Effect.gen({ self: this }, function* () {
      const limit = this.ranges[this.indexOf(offset)]?.from ?? Number.POSITIVE_INFINITY
      const read = yield* this.stored.read(offset, { bytesMax: rangeBytes })
      const { batches, nextOffset } = yield* this.decrypt({
        batches: read.batches.filter((batch) => batchBaseOffset(batch) < limit),
        nextOffset: Math.min(read.nextOffset, limit)
      })
      if (batches.length >= rangeBatchesMin || nextOffset < this.stored.committedOffset()) this.index(batches, offset, nextOffset)
      const passes = batchTest(filter)
      const found: Array<Uint8Array> = []
      let bytes = 0
      for (const batch of batches) {
        if (!passes(batch)) continue
        bytes += batch.length
        if (found.length > 0 && bytes > bytesMax) return { batches: found, nextOffset: batchEndOffset(found[found.length - 1]) }
        found.push(batch)
      }
      return { batches: found, nextOffset }
    })
  }

  private index(batches: ReadonlyArray<Uint8Array>, offset: number, to: number): void {
    if (batches.length === 0) return
    const from = Math.min(offset, batchBaseOffset(batches[0]))
    const builder = new ChunkBuilder()
    builder.begin(0)
    for (const batch of batches) builder.add(batch, 0, batch.length)
    const block = builder.encode()
    const chunk = builder.chunk(0, block)
    const details = decodeDetails(chunk, block.subarray(chunk.details?.position)) as ChunkDetails
    const range = { from, to, details }
    this.ranges.splice(this.indexOf(from), 0, range)
    this.indexes.add(details, block.length, () => this.ranges.splice(this.indexOf(from), 1))
  }
}

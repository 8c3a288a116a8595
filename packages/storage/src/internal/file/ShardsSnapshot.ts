/**
 * The catalog of one moment. It has to be taken within one turn, so it copies only the numbers that can still change into one flat array.
 * The objects for each shard are made later, while the catalog is encoded in steps.
 *
 * The numbers of shards and segments are declared without initializers. V8 would reserve a field that begins as 0 for small integers, and
 * after the first time or large offset in one shard, this pass would have to convert every other shard. That took 400 ms for 100,000 of them.
 */
import type { CatalogShard } from "./Catalog.js"
import type { FileShard } from "./FileShard.js"
import { Segment } from "./Segment.js"

/** The places of a shard's numbers. The last five describe its last segment. */
const [numberAt, startAt, storedAt, countAt, sealedAt, endAt, bytesAt, indexBytesAt, timestampAt] = [0, 1, 2, 3, 4, 5, 6, 7, 8]
const numbersPerShard = 9

export class ShardsSnapshot implements Iterable<CatalogShard> {
  readonly #shards: ReadonlyArray<FileShard>
  readonly #numbers: Float64Array
  /** The segments of all shards, in their order. Only the last segment of a shard can change. */
  readonly #segments: Array<Segment> = []

  constructor(shards: Iterable<FileShard>) {
    this.#shards = [...shards]
    const numbers = (this.#numbers = new Float64Array(this.#shards.length * numbersPerShard))
    for (let index = 0, at = 0; index < this.#shards.length; index++, at += numbersPerShard) {
      const { number, segments, start, stored } = this.#shards[index]
      numbers[at + numberAt] = number
      numbers[at + startAt] = start
      numbers[at + storedAt] = stored
      if (segments.length === 0) continue
      for (let position = 0; position < segments.length; position++) this.#segments.push(segments[position])
      const last = segments[segments.length - 1]
      numbers[at + countAt] = segments.length
      numbers[at + sealedAt] = last.sealed ? 1 : 0
      numbers[at + endAt] = last.endOffset
      numbers[at + bytesAt] = last.sizeBytes
      numbers[at + indexBytesAt] = last.indexBytes
      numbers[at + timestampAt] = last.maxTimestampMs
    }
  }

  /** The stored offsets of the wanted shards, by their numbers. */
  storedOffsets(wanted: ReadonlySet<number>): ReadonlyMap<number, number> {
    const numbers = this.#numbers
    const storedByShard = new Map<number, number>()
    for (let at = 0; at < numbers.length; at += numbersPerShard) {
      if (wanted.has(numbers[at + numberAt])) storedByShard.set(numbers[at + numberAt], numbers[at + storedAt])
    }
    return storedByShard
  }

  /** The segments themselves rather than copies, with their sizes and their shard's start as they were. */
  *segments(): Generator<{ segment: Segment; sizeBytes: number; indexBytes: number; startOffset: number }> {
    const numbers = this.#numbers
    for (let at = 0, position = 0; at < numbers.length; at += numbersPerShard) {
      for (let left = numbers[at + countAt]; left > 0; left--) {
        const segment = this.#segments[position++]
        const sizeBytes = left === 1 ? numbers[at + bytesAt] : segment.sizeBytes
        const indexBytes = left === 1 ? numbers[at + indexBytesAt] : segment.indexBytes
        yield { segment, sizeBytes, indexBytes, startOffset: numbers[at + startAt] }
      }
    }
  }

  *[Symbol.iterator](): Iterator<CatalogShard> {
    const numbers = this.#numbers
    for (let index = 0, at = 0, first = 0; index < this.#shards.length; index++, at += numbersPerShard) {
      const { name, number } = this.#shards[index]
      const segments = this.#segments.slice(first, (first += numbers[at + countAt]))
      if (segments.length > 0 && numbers[at + sealedAt] === 0) segments.push(this.#asItWas(segments.pop() as Segment, at))
      yield { number, name, startOffset: numbers[at + startAt], storedOffset: numbers[at + storedAt], segments }
    }
  }

  #asItWas({ baseOffset, clean, generation, openedAtMs, shardNumber }: Segment, at: number): Segment {
    const segment = new Segment(shardNumber, baseOffset, generation, openedAtMs)
    segment.clean = clean
    segment.endOffset = this.#numbers[at + endAt]
    segment.sizeBytes = this.#numbers[at + bytesAt]
    segment.indexBytes = this.#numbers[at + indexBytesAt]
    segment.maxTimestampMs = this.#numbers[at + timestampAt]
    return segment
  }
}

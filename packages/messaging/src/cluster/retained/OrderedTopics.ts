/**
 * The topics that matched a filter, in the order of `orderKeyOf`.
 *
 * The keys are spread evenly, so each bucket is small enough to be sorted when it is first read. Keys are not stored: a topic costs one reference.
 */
import { orderKeyLimit, orderKeyOf } from "./RetainedLayout.js"

const bucketWidth = orderKeyLimit / 512
/** Estimates that include the spare capacity of the arrays. */
const topicBytes = 12
const bucketBytes = 256

export class OrderedTopics {
  sizeBytes = 0
  private readonly bucketsByIndex = new Map<number, Array<string>>()
  private readonly sortedIndexes = new Set<number>()
  private order: ReadonlyArray<number> | undefined

  /** All topics are added before the first call of `from`. */
  add(topic: string): void {
    const index = Math.floor(orderKeyOf(topic) / bucketWidth)
    this.sizeBytes += topicBytes
    if (this.bucketsByIndex.get(index)?.push(topic) !== undefined) return
    this.bucketsByIndex.set(index, [topic])
    this.sizeBytes += bucketBytes
  }

  /** The topics whose order key is at least `position`. */
  *from(position: number): Generator<string> {
    this.order ??= [...this.bucketsByIndex.keys()].sort((left, right) => left - right)
    for (const index of this.order) {
      if ((index + 1) * bucketWidth <= position) continue
      const bucket = this.sortedBucket(index)
      for (let at = firstAtOrAfter(bucket, position); at < bucket.length; at++) yield bucket[at] as string
    }
  }

  private sortedBucket(index: number): ReadonlyArray<string> {
    const bucket = this.bucketsByIndex.get(index) as Array<string>
    if (bucket.length === 1 || this.sortedIndexes.has(index)) return bucket
    this.sortedIndexes.add(index)
    const keyed = bucket.map((topic) => ({ topic, key: orderKeyOf(topic) })).sort((left, right) => left.key - right.key)
    for (const [at, { topic }] of keyed.entries()) bucket[at] = topic
    return bucket
  }
}

const firstAtOrAfter = (sorted: ReadonlyArray<string>, position: number): number => {
  let low = 0
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >>> 1
    if (orderKeyOf(sorted[middle] as string) < position) low = middle + 1
    else high = middle
  }
  return low
}

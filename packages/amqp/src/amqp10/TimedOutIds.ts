/**
 * The ids of a session's deliveries whose consumer has timed out. The client may give them an outcome before it notices that their link has ended.
 *
 * The latest ids are listed. Of earlier ones only the span is kept, in which every id that is no longer open counts as timed out. So a
 * transaction may be rolled back needlessly, but is never committed with such an outcome. Ids wrap at 2^32 [AMQP-1.0 2.8.10].
 */
import { work } from "@effectmq/queues/scheduling/Work"

const listedMax = 1024
const idCount = 2 ** 32

export class TimedOutIds {
  private listed: ReadonlyArray<number> = []
  private spanFirst = 0
  private spanCount = 0

  add(deliveryIds: ReadonlyArray<number>): void {
    const all = [...deliveryIds, ...this.listed]
    for (const deliveryId of all.splice(listedMax)) this.extendSpan(deliveryId)
    this.listed = all
  }

  isInSpan(deliveryId: number): boolean {
    return (deliveryId - this.spanFirst) >>> 0 < this.spanCount
  }

  /**
   * Returns whether one of the `count` ids from `first` on has timed out, and forgets them where that is possible.
   * `openInSpanCount` says how many of them were open deliveries in the span.
   */
  take(first: number, count: number, openInSpanCount: number): boolean {
    const { length } = this.listed
    if (length === 0 && this.spanCount === 0) return false
    work.units += length >> 3
    this.listed = this.listed.filter((deliveryId) => (deliveryId - first) >>> 0 >= count)
    const start = (first - this.spanFirst) >>> 0
    const overlapFrom = (from: number) => Math.max(0, Math.min(from + count, this.spanCount) - Math.max(from, 0))
    const wrappedCount = overlapFrom(start - idCount)
    const namedCount = overlapFrom(start) + wrappedCount
    const leadingCount = start === 0 ? namedCount : wrappedCount
    this.spanFirst = (this.spanFirst + leadingCount) >>> 0
    this.spanCount -= leadingCount
    return this.listed.length < length || namedCount > openInSpanCount
  }

  private extendSpan(deliveryId: number): void {
    if (this.spanCount === 0) this.spanFirst = deliveryId
    if (this.isInSpan(deliveryId)) return
    const countIfLast = ((deliveryId - this.spanFirst) >>> 0) + 1
    const countIfFirst = ((this.spanFirst - deliveryId) >>> 0) + this.spanCount
    if (countIfFirst < countIfLast && this.spanCount > 0) this.spanFirst = deliveryId
    this.spanCount = this.spanCount === 0 ? 1 : Math.min(countIfFirst, countIfLast)
  }
}

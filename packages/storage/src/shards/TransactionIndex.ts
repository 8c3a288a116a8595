/**
 * The transactions in a range of one shard: which are open, and which were aborted. A fold over batch headers that may begin at any offset.
 *
 * Invariant: a transactional batch from `startOffset` on that was taken in is committed, unless it is listed as open or aborted.
 */
import { batchBaseOffset, batchIsControl, batchIsTransactional, batchProducerId } from "@effectmq/schemas/record/RecordBatch"
import { isAbortMarker } from "@effectmq/schemas/record/TransactionMarker"

export interface AbortedRange {
  readonly producerId: number
  readonly firstOffset: number
  /** Of its marker. */
  readonly lastOffset: number
}

export type TransactionOutcome = "open" | "aborted" | "committed"

/** Beyond these the oldest are dropped, and `startOffset` moves past them. */
export const abortedRangesMax = 10_000

const firstEndingFrom = (ranges: ReadonlyArray<AbortedRange>, offset: number): number => {
  let low = 0
  for (let high = ranges.length; low < high;) {
    const middle = (low + high) >>> 1
    if (ranges[middle].lastOffset < offset) low = middle + 1
    else high = middle
  }
  return low
}

const addByProducer = (rangesByProducer: Map<number, Array<AbortedRange>>, range: AbortedRange): void => {
  const ranges = rangesByProducer.get(range.producerId)
  if (ranges === undefined) rangesByProducer.set(range.producerId, [range])
  else ranges.push(range)
}

export class TransactionIndex {
  /** Created when it is first needed, because most partitions never have a transaction. */
  private open: Map<number, number> | undefined
  /** In the order of their markers. */
  readonly aborted: Array<AbortedRange> = []
  private longestSpan = 0
  /** Built when `outcomeOf` first needs it. */
  private abortedByProducer: Map<number, Array<AbortedRange>> | undefined

  constructor(public startOffset: number) {}

  /** In the order of their offsets. */
  get firstOffsetsByProducer(): Map<number, number> {
    return (this.open ??= new Map())
  }

  /** The first offset of the oldest open transaction; Infinity where there is none. */
  get firstOpenOffset(): number {
    if (this.open !== undefined) for (const offset of this.open.values()) return offset
    return Number.POSITIVE_INFINITY
  }

  /** Whether the producer has an open transaction. Unlike `firstOffsetsByProducer`, it creates no map. */
  isOpen(producerId: number): boolean {
    return this.open?.has(producerId) === true
  }

  /** Batches come in the order of their offsets. */
  take(batch: Uint8Array): void {
    if (!batchIsTransactional(batch)) return
    if (batchIsControl(batch)) this.end(batchProducerId(batch), batchBaseOffset(batch), isAbortMarker(batch))
    else this.begin(batchProducerId(batch), batchBaseOffset(batch))
  }

  /** A batch of the producer's transaction, which may be open already. */
  begin(producerId: number, offset: number): void {
    if (!this.firstOffsetsByProducer.has(producerId)) this.firstOffsetsByProducer.set(producerId, offset)
  }

  end(producerId: number, markerOffset: number, isAbort: boolean): void {
    const firstOffset = this.firstOffsetsByProducer.get(producerId)
    if (firstOffset === undefined || firstOffset > markerOffset) return
    this.firstOffsetsByProducer.delete(producerId)
    if (isAbort) this.addAborted({ producerId, firstOffset, lastOffset: markerOffset })
  }

  addAborted(range: AbortedRange): void {
    this.aborted.push(range)
    if (this.abortedByProducer !== undefined) addByProducer(this.abortedByProducer, range)
    this.longestSpan = Math.max(this.longestSpan, range.lastOffset - range.firstOffset)
    if (this.aborted.length > abortedRangesMax) this.forgetBefore(this.aborted[abortedRangesMax / 10].lastOffset)
  }

  forgetBefore(offset: number): void {
    if (offset <= this.startOffset) return
    this.aborted.splice(0, firstEndingFrom(this.aborted, offset))
    this.abortedByProducer = undefined
    this.startOffset = offset
  }

  /** Those that reach into the range from `from` up to `until`. Complete where `from` is not before `startOffset`. */
  abortedIn(from: number, until: number): Array<AbortedRange> {
    const { aborted } = this
    const found: Array<AbortedRange> = []
    for (
      let at = firstEndingFrom(aborted, from);
      at < aborted.length && aborted[at].lastOffset - this.longestSpan < until;
      at++
    ) {
      if (aborted[at].firstOffset < until) found.push(aborted[at])
    }
    return found
  }

  /** Of the producer's batch at an offset that was taken in; undefined where that is not known any more. */
  outcomeOf(producerId: number, offset: number): TransactionOutcome | undefined {
    if ((this.firstOffsetsByProducer.get(producerId) ?? Number.POSITIVE_INFINITY) <= offset) return "open"
    if (this.abortedByProducer === undefined) {
      this.abortedByProducer = new Map()
      for (const range of this.aborted) addByProducer(this.abortedByProducer, range)
    }
    const ranges = this.abortedByProducer.get(producerId) ?? []
    if ((ranges.at(firstEndingFrom(ranges, offset))?.firstOffset ?? Number.POSITIVE_INFINITY) <= offset) return "aborted"
    return offset >= this.startOffset ? "committed" : undefined
  }
}

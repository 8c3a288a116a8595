/**
 * Which records of a shard its consumers have not settled. Shared groups and queues keep the same ledger; it knows no protocol and no consumer.
 *
 * Below `end` a record is settled unless it is *outstanding*; from `end` on none is settled. A queue wants every record, so it only
 * calls `settle`. A group wants few, so it calls `hold` for those: what it passes over counts as settled.
 *
 * Outstanding records are bits, in pages of 8192 offsets. A page without any takes no memory, so neither does a queue that is settled in order.
 */
export const pageOffsets = 8192
export const pageWords = pageOffsets / 32

export type OffsetRun = readonly [from: number, to: number]

interface Page {
  readonly bits: Uint32Array
  count: number
}

/** The page that was emptied last: consumers that keep up empty and fill one all the time. */
let sparePage: Page | undefined

export const pageOf = (offset: number): number => Math.floor(offset / pageOffsets)

export class OffsetLedger {
  /** Made for the first page. */
  private pagesByNumber: Map<number, Page> | undefined
  outstandingCount = 0
  end: number

  constructor(
    /** The first offset that is not settled. */
    public lowest = 0
  ) {
    this.end = lowest
  }

  isOutstanding(offset: number): boolean {
    if (offset < this.lowest || offset >= this.end) return false
    const at = offset % pageOffsets
    return ((this.pagesByNumber?.get(pageOf(offset))?.bits[at >>> 5] ?? 0) & (1 << (at & 31))) !== 0
  }

  isSettled(offset: number): boolean {
    return offset < this.end && !this.isOutstanding(offset)
  }

  /** The record is outstanding. Those between `end` and it are not wanted. */
  hold(offset: number): void {
    if (this.outstandingCount === 0 || offset < this.lowest) this.lowest = offset
    if (offset >= this.end) this.end = offset + 1
    this.mark(offset, offset + 1, true)
  }

  /** Settles `[from, to)`. Records between `end` and `from` are outstanding then. */
  settle(from: number, to = from + 1): void {
    if (to <= from) return
    const { end, lowest } = this
    if (from > end) this.mark(end, from, true)
    else if (from < end) this.mark(Math.max(from, lowest), Math.min(to, end), false)
    if (to > end) this.end = to
    if (from <= lowest && lowest < to) this.lowest = this.nextOutstanding(to)
  }

  /** What lies from an offset on was never stored: other records will come there. */
  rollBack(offset: number): void {
    this.mark(Math.max(offset, this.lowest), this.end, false)
    this.lowest = Math.min(this.lowest, offset)
    this.end = Math.min(this.end, offset)
  }

  /** In rising order. */
  *outstanding(): IterableIterator<number> {
    let offset = this.lowest - 1
    for (let left = this.outstandingCount; left > 0; left--) {
      offset = this.nextOutstanding(offset + 1)
      yield offset
    }
  }

  /** The settled records above `lowest`. It takes a step for each outstanding one. */
  settledRuns(): ReadonlyArray<OffsetRun> {
    return gapsBetween([...this.outstanding(), this.end])
  }

  /** The same in whole pages. It takes a step for each page. */
  wholeRuns(): ReadonlyArray<OffsetRun> {
    const numbers = [...(this.pagesByNumber?.keys() ?? [])].sort((left, right) => left - right)
    return gapsBetween([...numbers, pageOf(this.end)]).map(([from, to]) => [from * pageOffsets, to * pageOffsets])
  }

  /** undefined where nothing in the page is outstanding. */
  protected outstandingIn(pageNumber: number): Readonly<Page> | undefined {
    return this.pagesByNumber?.get(pageNumber)
  }

  /** `end` where there is none from that offset on. */
  private nextOutstanding(from: number): number {
    if (this.outstandingCount === 0) return this.end
    for (let number = pageOf(from), at = from % pageOffsets; number * pageOffsets < this.end; number++, at = 0) {
      const page = this.pagesByNumber?.get(number)
      if (page === undefined) continue
      for (; at < pageOffsets; at = (at | 31) + 1) {
        const word = (page.bits[at >>> 5] as number) >>> (at & 31)
        if (word !== 0) return number * pageOffsets + at + 31 - Math.clz32(word & -word)
      }
    }
    return this.end
  }

  private mark(from: number, to: number, isOutstanding: boolean): void {
    for (let offset = from; offset < to; offset = (pageOf(offset) + 1) * pageOffsets) {
      const number = pageOf(offset)
      const page = this.pagesByNumber?.get(number) ?? (isOutstanding ? this.addPage(number) : undefined)
      if (page === undefined) continue
      const start = number * pageOffsets
      const added = setBits(page.bits, offset - start, Math.min(to - start, pageOffsets), isOutstanding)
      page.count += added
      this.outstandingCount += added
      if (page.count > 0) continue
      this.pagesByNumber?.delete(number)
      sparePage = page
    }
  }

  private addPage(number: number): Page {
    const page = sparePage ?? { bits: new Uint32Array(pageWords), count: 0 }
    sparePage = undefined
    this.pagesByNumber ??= new Map()
    this.pagesByNumber.set(number, page)
    return page
  }
}

/** Answers how many more bits are set afterwards. */
const setBits = (bits: Uint32Array, from: number, to: number, isSet: boolean): number => {
  let added = 0
  for (let at = from; at < to; at++) {
    const word = bits[at >>> 5] as number
    const bit = 1 << (at & 31)
    if (((word & bit) !== 0) === isSet) continue
    bits[at >>> 5] = word ^ bit
    added += isSet ? 1 : -1
  }
  return added
}

const gapsBetween = (rising: ReadonlyArray<number>): ReadonlyArray<OffsetRun> =>
  rising.flatMap((to, index): Array<OffsetRun> => {
    const from = (rising[index - 1] ?? to) + 1
    return from < to ? [[from, to]] : []
  })

/**
 * An `OffsetLedger` that is stored page by page: it knows which pages have changed. Settled in order, nothing but `lowest` moves and no page is stored.
 */
import { OffsetLedger, pageOf, pageOffsets, pageWords } from "./OffsetLedger.js"

export { pageOffsets }

export interface SettledPage {
  /** A bit for each settled offset; undefined: all of the page are settled. */
  bits: Uint32Array | undefined
  count: number
}

export class SettledOffsets extends OffsetLedger {
  /** Made when the first page matters. `changed`: since `takeChanged` was last called. */
  private pages: { readonly stored: Set<number>; readonly changed: Set<number> } | undefined
  /** The page of `lowest` at that time. */
  private lowestPage = -1

  private get stored(): Set<number> {
    return (this.pages ??= { stored: new Set(), changed: new Set() }).stored
  }

  private get changed(): Set<number> {
    return (this.pages ??= { stored: new Set(), changed: new Set() }).changed
  }

  /** Settled ones above `lowest`. */
  get aboveCount(): number {
    return this.end - this.lowest - this.outstandingCount
  }

  override settle(from: number, to = from + 1): void {
    super.settle(from, to)
    if (from <= this.lowest) return
    for (let number = pageOf(from); number * pageOffsets < to; number++) this.changed.add(number)
  }

  override rollBack(offset: number): void {
    if (offset < this.end) this.keepAllChanged()
    super.rollBack(offset)
  }

  /** Pages to write, and those to forget (undefined). */
  takeChanged(visit: (number: number, page: SettledPage | undefined) => void): void {
    if (this.pages === undefined) return
    if (this.aboveCount === 0 || this.lowestPage !== pageOf(this.lowest)) {
      for (const number of this.stored) if (!this.matters(number)) this.changed.add(number)
      this.lowestPage = pageOf(this.lowest)
    }
    if (this.changed.size === 0) return
    const numbers = [...this.changed]
    this.changed.clear()
    for (const number of numbers) {
      if (this.matters(number)) {
        this.stored.add(number)
        visit(number, this.page(number))
      } else if (this.stored.delete(number)) visit(number, undefined)
    }
  }

  /** A write was refused: all pages are to be written again. */
  keepAllChanged(): void {
    for (const number of this.pages?.stored ?? []) this.changed.add(number)
  }

  /** A page was not written whole. */
  keepChanged(number: number): void {
    this.changed.add(number)
  }

  /** Fastest in rising order. */
  restorePage(number: number, { bits }: SettledPage): void {
    const start = number * pageOffsets
    this.stored.add(number)
    if (bits === undefined) super.settle(start, start + pageOffsets)
    else for (let at = 0; at < pageOffsets; at++) if (((bits[at >>> 5] as number) >>> (at & 31)) & 1) super.settle(start + at)
  }

  /** Whether the page may say more than `lowest` does. */
  private matters(number: number): boolean {
    return this.aboveCount > 0 && number >= pageOf(this.lowest) && number * pageOffsets < this.end
  }

  private page(number: number): SettledPage {
    const length = Math.min(pageOffsets, this.end - number * pageOffsets)
    const outstanding = this.outstandingIn(number)
    const count = length - (outstanding?.count ?? 0)
    if (count === pageOffsets) return { bits: undefined, count }
    const bits = new Uint32Array(pageWords)
    for (let at = 0; at < length; at += 32) {
      const belowEnd = -1 >>> Math.max(0, at + 32 - length)
      bits[at >>> 5] = belowEnd & ~(outstanding?.bits[at >>> 5] ?? 0)
    }
    return { bits, count }
  }
}

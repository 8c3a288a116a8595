/**
 * Which records of a shard are settled: all below `lowest`, and bits for those above it, in pages of 8192 offsets.
 *
 * Acknowledged in order, nothing but `lowest` moves. One message that stays behind costs a kibibyte for every 8192 settled after it, and
 * nothing more once all of a page are.
 */
export const pageOffsets = 8192
const pageWords = pageOffsets / 32

export interface SettledPage {
  /** undefined: all of the page are settled. */
  bits: Uint32Array | undefined
  count: number
}

export class SettledOffsets {
  private readonly pagesByNumber = new Map<number, SettledPage>()
  /** Pages that have changed since they were last asked for, those that are gone included. */
  private readonly changed = new Set<number>()
  /** Settled ones above `lowest`. */
  aboveCount = 0
  /** One past the highest that is settled. */
  end: number

  constructor(public lowest = 0) {
    this.end = lowest
  }

  has(offset: number): boolean {
    if (offset < this.lowest) return true
    if (this.aboveCount === 0) return false
    const page = this.pagesByNumber.get(Math.floor(offset / pageOffsets))
    if (page === undefined) return false
    const at = offset % pageOffsets
    return page.bits === undefined || ((page.bits[at >>> 5] as number) & (1 << (at & 31))) !== 0
  }

  add(offset: number): void {
    if (offset >= this.end) this.end = offset + 1
    if (offset === this.lowest) {
      this.lowest++
      if (this.aboveCount > 0) this.rise()
    } else if (!this.has(offset)) this.set(offset)
  }

  /** Settles `[from, to)`. */
  addRange(from: number, to: number): void {
    this.end = Math.max(this.end, to)
    if (from <= this.lowest) {
      this.moveTo(Math.max(this.lowest, to))
      return
    }
    for (let offset = from; offset < to; offset++) if (!this.has(offset)) this.set(offset)
  }

  /** Everything below is settled, or gone. */
  moveTo(offset: number): void {
    for (const [number, page] of this.pagesByNumber) {
      if (number * pageOffsets >= offset) continue
      if ((number + 1) * pageOffsets <= offset) {
        this.aboveCount -= page.count
        this.drop(number)
      } else for (let at = Math.max(this.lowest, number * pageOffsets); at < offset; at++) this.clear(at)
    }
    this.lowest = offset
    if (this.aboveCount > 0) this.rise()
  }

  /** What lies from an offset on was never stored: others will come there. */
  rollBack(offset: number): void {
    for (const [number, page] of this.pagesByNumber) {
      const end = (number + 1) * pageOffsets
      if (end <= offset) continue
      if (number * pageOffsets >= offset) {
        this.aboveCount -= page.count
        this.drop(number)
      } else for (let at = offset; at < end; at++) this.clear(at)
    }
    this.lowest = Math.min(this.lowest, offset)
    this.end = Math.min(this.end, offset)
  }

  /** Pages to write, and those to forget (undefined). */
  takeChanged(visit: (number: number, page: SettledPage | undefined) => void): void {
    if (this.changed.size === 0) return
    const numbers = [...this.changed]
    this.changed.clear()
    for (const number of numbers) visit(number, this.pagesByNumber.get(number))
  }

  /** A write was refused: all pages are to be written again. */
  keepAllChanged(): void {
    for (const number of this.pagesByNumber.keys()) this.changed.add(number)
  }

  /** A page was not written whole. */
  keepChanged(number: number): void {
    this.changed.add(number)
  }

  restorePage(number: number, page: SettledPage): void {
    if ((number + 1) * pageOffsets <= this.lowest) return
    this.pagesByNumber.set(number, page)
    this.aboveCount += page.count
    this.end = Math.max(this.end, (number + 1) * pageOffsets)
    for (let at = number * pageOffsets; at < this.lowest; at++) this.clear(at)
  }

  /** Runs of pages of which all is settled, above `lowest`: from, to. */
  wholeRuns(): ReadonlyArray<readonly [from: number, to: number]> {
    const whole = [...this.pagesByNumber].filter(([, { bits }]) => bits === undefined).map(([number]) => number)
    const runs: Array<[number, number]> = []
    for (const number of whole.sort((left, right) => left - right)) {
      const last = runs.at(-1)
      if (last?.[1] === number * pageOffsets) last[1] += pageOffsets
      else runs.push([number * pageOffsets, (number + 1) * pageOffsets])
    }
    return runs
  }

  private set(offset: number): void {
    const number = Math.floor(offset / pageOffsets)
    let page = this.pagesByNumber.get(number)
    if (page === undefined) {
      page = { bits: new Uint32Array(pageWords), count: 0 }
      this.pagesByNumber.set(number, page)
    }
    const bits = page.bits as Uint32Array
    const at = offset % pageOffsets
    bits[at >>> 5] = (bits[at >>> 5] as number) | (1 << (at & 31))
    page.count++
    this.aboveCount++
    if (page.count === pageOffsets) page.bits = undefined
    this.changed.add(number)
  }

  private clear(offset: number): void {
    if (!this.hasBit(offset)) return
    const number = Math.floor(offset / pageOffsets)
    const page = this.pagesByNumber.get(number) as SettledPage
    page.bits ??= new Uint32Array(pageWords).fill(0xffffffff)
    const at = offset % pageOffsets
    page.bits[at >>> 5] = (page.bits[at >>> 5] as number) & ~(1 << (at & 31))
    page.count--
    this.aboveCount--
    if (page.count === 0) this.drop(number)
  }

  private hasBit(offset: number): boolean {
    const page = this.pagesByNumber.get(Math.floor(offset / pageOffsets))
    if (page === undefined) return false
    const at = offset % pageOffsets
    return page.bits === undefined || ((page.bits[at >>> 5] as number) & (1 << (at & 31))) !== 0
  }

  private drop(number: number): void {
    this.pagesByNumber.delete(number)
    this.changed.add(number)
  }

  /** Moves `lowest` over what is settled right behind it. */
  private rise(): void {
    for (;;) {
      const number = Math.floor(this.lowest / pageOffsets)
      const page = this.pagesByNumber.get(number)
      if (page === undefined) return
      if (page.bits === undefined && this.lowest % pageOffsets === 0) {
        this.aboveCount -= page.count
        this.drop(number)
        this.lowest += pageOffsets
      } else if (this.hasBit(this.lowest)) {
        this.clear(this.lowest)
        this.lowest++
      } else return
    }
  }
}

/**
 * Tracks the number up to which all operations have ended, in whatever order they end.
 *
 * Invariant: numbers are begun in rising order; gaps count as done.
 */
export class Watermark {
  /** The open numbers below `last`. */
  private readonly open = new Set<number>()
  /** Most operations end before the next one begins. Their numbers never enter the set, which is slow to grow and shrink for each message. */
  private isLastOpen = false

  constructor(private last = 0) {}

  /** The highest number that was begun. */
  get newest(): number {
    return this.last
  }

  /** All operations up to this number have ended. */
  get value(): number {
    if (this.open.size > 0) for (const first of this.open) return first - 1
    return this.isLastOpen ? this.last - 1 : this.last
  }

  begin(number: number): void {
    this.pass(number)
    this.isLastOpen = true
  }

  end(number: number): void {
    if (number === this.last) this.isLastOpen = false
    else this.open.delete(number)
  }

  /** Begins and ends an operation at once. */
  pass(number: number): void {
    if (this.isLastOpen) this.open.add(this.last)
    this.isLastOpen = false
    this.last = number
  }

  /** All numbers above `value` will be begun again. */
  rewind(): void {
    this.last = this.value
    this.isLastOpen = false
    this.open.clear()
  }
}

/**
 * The bytes that a part of the broker may hold. The part takes bytes before it holds them, releases them afterwards, and waits while it is full.
 * A part that only has to size a buffer asks `capped` or `countOf`.
 */

export class Allowance {
  bytes = 0
  private waiters: Set<() => void> | undefined = undefined

  /** Everything that is taken here is also taken from `whole`. */
  constructor(
    private readonly limit: () => number,
    private whole: Allowance | undefined = undefined
  ) {}

  /** It changes with the budget and with the stage of relief. What is already held stays. */
  get bytesMax(): number {
    return this.limit()
  }

  /** It is negative if more is held than is allowed now. */
  get freeBytes(): number {
    return this.limit() - this.bytes
  }

  get isFull(): boolean {
    return this.bytes >= this.limit()
  }

  /** Lowers a size to this allowance. */
  capped(bytesMax: number): number {
    return Math.min(bytesMax, this.limit())
  }

  /** How many things of this size fit. One always does, so that the part makes progress. */
  countOf(bytesEach: number): number {
    return Math.max(1, Math.floor(this.limit() / bytesEach))
  }

  /** Takes the bytes even if they do not fit. A caller that asks `isFull` first exceeds the allowance by one item at most. */
  take(bytes: number): void {
    this.bytes += bytes
    this.whole?.take(bytes)
  }

  /** Returns false, and takes nothing, if the bytes do not fit. */
  tryTake(bytes: number): boolean {
    if (bytes > this.freeBytes) return false
    this.take(bytes)
    return true
  }

  release(bytes: number): void {
    this.bytes -= bytes
    this.whole?.release(bytes)
    this.wake()
  }

  /** Takes the bytes, or releases them if the figure is negative. */
  change(bytes: number): void {
    if (bytes > 0) this.take(bytes)
    else if (bytes < 0) this.release(-bytes)
  }

  /** Calls back once, when bytes have been released or the limit may have risen. The waiter must check again. A function waits only once. */
  whenFree(waiter: () => void): void {
    if (this.whole === undefined) (this.waiters ??= new Set()).add(waiter)
    else this.whole.whenFree(waiter)
  }

  /** For a holder that ends while it holds bytes. They no longer count in the whole, and neither does anything that it does later. */
  close(): void {
    const { bytes, whole } = this
    this.whole = undefined
    whole?.release(bytes)
  }

  /** For the owner of the limit, after it may have risen. */
  wake(): void {
    const { waiters } = this
    if (waiters === undefined) return
    this.waiters = undefined
    for (const waiter of waiters) waiter()
  }

  /** The allowance of a holder that has a limit of its own, and that may hold as much as the whole, whatever other holders have. */
  upTo(bytesMax: () => number = () => Number.POSITIVE_INFINITY): Allowance {
    return new Allowance(() => this.capped(bytesMax()), this)
  }

  /**
   * The allowance of one of several holders. It may hold as much as is still free in the whole, which is half at most. So the largest
   * holder is stopped first, and a stalled one leaves room for the others.
   */
  forHolder(guaranteedBytes = 0): Allowance {
    return new Allowance(() => Math.max(guaranteedBytes, this.freeBytes), this)
  }
}

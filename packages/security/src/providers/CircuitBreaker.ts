/**
 * After several calls in a row have got no answer from a server, calls fail at once instead of waiting for it. Each second one call tries it
 * again. A single failure, such as a connection that the server has just closed, affects only its own call.
 */
const restMs = 1000
const failuresMax = 3

export class CircuitBreaker {
  private failure: { readonly cause: unknown; readonly atMs: number; readonly count: number } | undefined
  private isProbing = false

  constructor(private readonly nowMs: () => number) {}

  /** `isAnswer`: the error is the server's own, so it is up. */
  async call<A>(work: () => Promise<A>, isAnswer: (error: unknown) => boolean): Promise<A> {
    const { failure } = this
    const isOpen = failure !== undefined && failure.count >= failuresMax
    if (isOpen) {
      if (this.isProbing || Math.abs(this.nowMs() - failure.atMs) < restMs) throw failure.cause
      this.isProbing = true
    }
    try {
      const result = await work()
      this.failure = undefined
      return result
    } catch (cause) {
      this.failure = isAnswer(cause) ? undefined : { cause, atMs: this.nowMs(), count: 1 + (this.failure?.count ?? 0) }
      throw cause
    } finally {
      if (isOpen) this.isProbing = false
    }
  }
}

/**
 * After a server has failed, calls fail at once instead of waiting for it. Each second one call tries it again.
 */
const restMs = 1000

export class CircuitBreaker {
  private failure: { readonly cause: unknown; readonly atMs: number } | undefined
  private isProbing = false

  constructor(private readonly nowMs: () => number) {}

  /** `isAnswer`: the error is the server's own, so it is up. */
  async call<A>(work: () => Promise<A>, isAnswer: (error: unknown) => boolean): Promise<A> {
    const { failure } = this
    if (failure !== undefined) {
      if (this.isProbing || Math.abs(this.nowMs() - failure.atMs) < restMs) throw failure.cause
      this.isProbing = true
    }
    try {
      const result = await work()
      this.failure = undefined
      return result
    } catch (cause) {
      this.failure = isAnswer(cause) ? undefined : { cause, atMs: this.nowMs() }
      throw cause
    } finally {
      if (failure !== undefined) this.isProbing = false
    }
  }
}

/**
 * An answer that is still to come, without the cost of an Effect: what a handler of the hot path returns.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as Effect from "effect/Effect"

export interface AnswerListener<A> {
  answered(answer: A | undefined): void
  unblocked?(): void
}

export class PendingAnswer<A> {
  /** The handler is still working through the request: no other may overlap it yet. */
  isBlocking = false
  private isSettled = false
  private answer: A | undefined = undefined
  private listener: AnswerListener<A> | undefined = undefined

  /** `onCancel`: the client is gone, nobody waits any more. */
  constructor(private readonly onCancel?: () => void) {}

  /** Once; undefined where the request gets no answer. */
  settle(answer: A | undefined): void {
    if (this.isSettled) return
    this.isSettled = true
    this.answer = answer
    this.listener?.answered(answer)
  }

  unblock(): void {
    this.isBlocking = false
    this.listener?.unblocked?.()
  }

  /** Told at once where the answer is there already. */
  listen(listener: AnswerListener<A>): void {
    this.listener = listener
    if (this.isSettled) listener.answered(this.answer)
  }

  /** The same as an Effect. */
  get effect(): Effect.Effect<A | undefined> {
    return awaitCallback<A | undefined>((resume) => {
      this.listen({ answered: (answer) => resume(Effect.succeed(answer)) })
      return Effect.sync(() => this.cancel())
    })
  }

  cancel(): void {
    if (this.isSettled) return
    this.isSettled = true
    this.onCancel?.()
  }
}

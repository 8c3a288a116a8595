/**
 * What links have received, for one fiber that takes it. Effect's `Queue` would wake that fiber only in a later turn of the event loop,
 * which on a busy node delays every call and every answer.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as Effect from "effect/Effect"

export class FrameInbox<A> {
  private readonly items: Array<A> = []
  private wake: (() => void) | undefined

  offer(item: A): void {
    if (this.items.push(item) === 1) this.wake?.()
  }

  /** Waits until there is at least one item. */
  readonly takeAll: Effect.Effect<ReadonlyArray<A>> = Effect.map(
    awaitCallback<void>((resume) => {
      this.wake = () => resume(Effect.void)
      if (this.items.length > 0) this.wake()
    }),
    () => this.items.splice(0)
  )
}

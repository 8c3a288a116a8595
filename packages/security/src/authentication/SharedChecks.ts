/**
 * Runs equal checks once. A fleet that shares a password would otherwise hash it for every device that arrives before the first result.
 *
 * A check keeps its place in the queue for as long as any client waits for it, and is interrupted when the last one has gone.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"

interface Check<A, E> {
  readonly fiber: Fiber.Fiber<A, E>
  waiters: number
}

export class SharedChecks<A, E> {
  private readonly checksByKey = new Map<string, Check<A, E>>()

  run(key: string, effect: Effect.Effect<A, E>): Effect.Effect<A, E> {
    const { checksByKey } = this
    const join = Effect.suspend(() => {
      const running = checksByKey.get(key)
      if (running !== undefined) {
        running.waiters++
        return Effect.succeed(running)
      }
      return Effect.map(Effect.forkDetach(effect, { startImmediately: true }), (fiber) => {
        const check = { fiber, waiters: 1 }
        checksByKey.set(key, check)
        fiber.addObserver(() => this.forget(key, check))
        return check
      })
    })
    const leave = (check: Check<A, E>) =>
      Effect.sync(() => {
        if (--check.waiters > 0) return
        this.forget(key, check)
        check.fiber.interruptUnsafe()
      })
    return Effect.acquireUseRelease(join, ({ fiber }) => Fiber.join(fiber), leave)
  }

  private forget(key: string, check: Check<A, E>): void {
    if (this.checksByKey.get(key) === check) this.checksByKey.delete(key)
  }
}

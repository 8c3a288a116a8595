/**
 * `Effect.raceFirst` for effects that clean up. When `raceFirst` is interrupted, it stops its two fibers only after the finalizers around it have
 * run. Those may close the HTTP client that the fibers still need, or release a lease under which they still work.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"

/** Ends only when both effects have ended, also if it is interrupted. */
export const raceAndAwait = <A, B, R, S>(
  first: Effect.Effect<A, never, R>,
  second: Effect.Effect<B, never, S>
): Effect.Effect<A | B, never, R | S> =>
  Effect.acquireUseRelease(Effect.forkChild(Effect.interruptible(Effect.raceFirst(first, second))), Fiber.join, Fiber.interrupt)

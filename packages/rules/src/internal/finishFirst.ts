/**
 * Lets a send that is under way finish when its reader is stopped. The target may already have the records, and would otherwise get them again
 * from the reader's successor.
 */
import * as Timeouts from "@effectmq/runtime/clock/Timeouts"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"

/** A target that does not answer delays the move of a shard group by this long. */
const finishMsMax = 2000

/**
 * An interruption reaches `send` only after a short wait, or at once if `isPointless`. The send and the wait run in daemon fibers, because a
 * fiber passes every interruption to its children before its own finalizers run.
 */
export const finishFirst = <A, E>(send: Effect.Effect<A, E>, isPointless: () => boolean): Effect.Effect<A, E> =>
  Effect.acquireUseRelease(Effect.forkDetach(Effect.interruptible(send)), Fiber.join, (sending) => {
    if (sending.pollUnsafe() !== undefined) return Effect.void
    if (isPointless()) return Fiber.interrupt(sending)
    const wait = Effect.interruptible(Timeouts.timeoutOption(Fiber.await(sending), finishMsMax))
    return Effect.andThen(Effect.flatMap(Effect.forkDetach(wait), Fiber.await), Fiber.interrupt(sending))
  })

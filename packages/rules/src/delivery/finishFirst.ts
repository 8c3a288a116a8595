/**
 * Lets a send that is under way finish when its reader is stopped. The target may already have the records, and would otherwise get them again
 * from the reader's successor.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"

/** A target that does not answer delays the move of a shard group by this long. */
const finishMsMax = 2000

/**
 * An interruption reaches `send` only after a short wait, or at once if `isPointless`. The send runs in a detached fiber, which only the
 * finalizer interrupts.
 */
export const finishFirst = <A, E>(send: Effect.Effect<A, E>, isPointless: () => boolean): Effect.Effect<A, E> =>
  Effect.acquireUseRelease(Effect.forkDetach(send, { startImmediately: true }), Fiber.join, (sending) => {
    if (sending.pollUnsafe() !== undefined) return Effect.void
    if (isPointless()) return Fiber.interrupt(sending)
    return Effect.andThen(Effect.timeoutOption(Fiber.await(sending), finishMsMax), Fiber.interrupt(sending))
  })

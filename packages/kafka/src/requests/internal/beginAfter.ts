/**
 * Begins a request after a preparation. Unlike an Effect as the answer, this lets the next request overlap as soon as this one has begun.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Runtime from "effect/Runtime"
import type { Call } from "../../Api.js"
import { PendingAnswer } from "../../PendingAnswer.js"

export const beginAfter = <A>(
  runtime: Runtime.Runtime<never>,
  call: Call,
  preparation: Effect.Effect<unknown>,
  begin: () => PendingAnswer<A>
): PendingAnswer<A> => {
  let begun: PendingAnswer<A> | undefined
  const answer = new PendingAnswer<A>(() => (begun === undefined ? fiber.unsafeInterruptAsFork(fiber.id()) : begun.cancel()))
  answer.isBlocking = true
  const proceed = () => {
    begun = begin()
    begun.listen({ answered: (result) => answer.settle(result), unblocked: () => answer.unblock() })
    if (!begun.isBlocking) answer.unblock()
  }
  const fiber = Runtime.runFork(runtime, Effect.interruptible(Effect.map(preparation, proceed)))
  fiber.addObserver((exit) => {
    if (exit._tag === "Success" || Cause.isInterruptedOnly(exit.cause)) return
    call.log("warn", "a request of a Kafka client failed", { error: Cause.pretty(exit.cause) })
    call.session.connection.close("handler-fault")
    answer.settle(undefined)
  })
  return answer
}

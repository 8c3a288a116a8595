/**
 * Begins a request after a preparation. Unlike an Effect as the answer, this lets the next request overlap as soon as this one has begun.
 */
import type * as Context from "effect/Context"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import type { Call } from "./Api.js"
import { PendingAnswer } from "./PendingAnswer.js"

export const beginAfter = <A>(
  services: Context.Context<never>,
  call: Call,
  preparation: Effect.Effect<unknown>,
  begin: () => PendingAnswer<A>
): PendingAnswer<A> => {
  let begun: PendingAnswer<A> | undefined
  const answer = new PendingAnswer<A>(() => (begun === undefined ? fiber.interruptUnsafe() : begun.cancel()))
  answer.isBlocking = true
  const proceed = () => {
    begun = begin()
    begun.listen({ answered: (result) => answer.settle(result), unblocked: () => answer.unblock() })
    if (!begun.isBlocking) answer.unblock()
  }
  const fiber = Effect.runForkWith(services)(Effect.interruptible(Effect.map(preparation, proceed)))
  fiber.addObserver((exit) => {
    if (exit._tag === "Success" || Cause.hasInterruptsOnly(exit.cause)) return
    call.log("warn", "a request of a Kafka client failed", { error: Cause.pretty(exit.cause) })
    call.session.connection.close("handler-fault")
    answer.settle(undefined)
  })
  return answer
}

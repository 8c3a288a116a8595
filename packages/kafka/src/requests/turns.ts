/**
 * The connection's work budget, for handlers that are Effects. A fiber by itself does not give the event loop back often enough.
 */
import * as Effect from "effect/Effect"
import type { Call } from "./Api.js"

/** Work units of one step that runs a few Effects. */
export const stepUnits = 64

export const nextTurn = ({ session }: Call): Effect.Effect<void> =>
  Effect.callback((resume) => session.budget.yield(() => resume(Effect.void)))

/** Counts work, and waits for the next turn where this one is over. */
export const charge = (call: Call, units = stepUnits): Effect.Effect<void> =>
  Effect.suspend(() => (call.session.budget.charge(units) ? nextTurn(call) : Effect.void))

/** `Effect.forEach` within the budget. */
export const forEachInTurns = <A, B, E>(
  call: Call,
  items: Iterable<A>,
  each: (item: A) => Effect.Effect<B, E>,
  concurrency = 1
): Effect.Effect<Array<B>, E> => Effect.forEach(items, (item) => Effect.flatMap(charge(call), () => each(item)), { concurrency })

/** Runs a job that yields the work units of each of its steps. A step that names none costs `units`. */
export const runInTurns = <A>(call: Call, job: Iterator<number | undefined, A>, units = stepUnits): Effect.Effect<A> =>
  Effect.suspend(() => {
    for (;;) {
      const result = job.next()
      if (result.done === true) return Effect.succeed(result.value)
      if (call.session.budget.charge(result.value ?? units)) return Effect.andThen(nextTurn(call), runInTurns(call, job, units))
    }
  })

/** Calls `visit`, which returns its work units, for each item. It is for items that are too cheap for an Effect each. */
export const visitInTurns = <A>(call: Call, items: ReadonlyArray<A>, visit: (item: A) => number): Effect.Effect<void> => {
  const visitFrom = (first: number): Effect.Effect<void> => {
    for (let at = first; at < items.length; at++) {
      if (call.session.budget.charge(visit(items[at]))) return Effect.flatMap(nextTurn(call), () => visitFrom(at + 1))
    }
    return Effect.void
  }
  return Effect.suspend(() => visitFrom(0))
}

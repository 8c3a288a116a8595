/**
 * Runs a decision of the registry, whose refusals are thrown. Anything else that it throws is a defect.
 */
import * as Effect from "effect/Effect"
import { InvalidSchema } from "./ParsedSchema.js"
import { RegistryError, refusal } from "./RegistryError.js"

const failureOf = (error: unknown): Effect.Effect<never, RegistryError> => {
  if (error instanceof InvalidSchema)
    return Effect.fail(refusal("InvalidSchema", `Invalid schema: ${error.message.slice(0, 2000)}`))
  return error instanceof RegistryError ? Effect.fail(error) : Effect.die(error)
}

export const decided = <A>(decide: () => A): Effect.Effect<A, RegistryError> =>
  Effect.suspend(() => {
    try {
      return Effect.succeed(decide())
    } catch (error) {
      return failureOf(error)
    }
  })

/** The same for a decision that waits. */
export const withRefusals = <A, E, R>(decide: Effect.Effect<A, E, R>): Effect.Effect<A, E | RegistryError, R> =>
  Effect.catchDefect(decide, failureOf)

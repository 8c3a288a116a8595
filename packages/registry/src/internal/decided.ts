/**
 * Runs a synchronous decision of the registry, whose refusals are thrown. Anything else that it throws is a defect.
 */
import * as Effect from "effect/Effect"
import { InvalidSchema } from "../ParsedSchema.js"
import { RegistryError, refusal } from "../RegistryError.js"

export const decided = <A>(decide: () => A): Effect.Effect<A, RegistryError> =>
  Effect.suspend(() => {
    try {
      return Effect.succeed(decide())
    } catch (error) {
      if (error instanceof InvalidSchema)
        return Effect.fail(refusal("InvalidSchema", `Invalid schema: ${error.message.slice(0, 2000)}`))
      return error instanceof RegistryError ? Effect.fail(error) : Effect.die(error)
    }
  })

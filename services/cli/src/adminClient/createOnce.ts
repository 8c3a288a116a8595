/**
 * Lets a script repeat a command that creates an object. If the object exists as the command describes it, the command succeeds and
 * changes nothing. If it differs, the command fails and says how.
 */
import * as Effect from "effect/Effect"
import { type CliFailure, failed } from "../CliFailure.js"
import { done } from "../output/Output.js"

interface Creation<A> {
  /** Such as `topic orders`. */
  readonly what: string
  /** Creates the object and reports it. The broker must refuse this if the object exists. */
  readonly create: Effect.Effect<void, CliFailure>
  /** It is undefined if `create` replaces an existing object, so that a refusal has another cause. */
  readonly read: Effect.Effect<A, CliFailure> | undefined
  /** Gives undefined or an empty text if the existing object is the requested one. */
  readonly difference: (existing: A) => Effect.Effect<string | undefined, CliFailure>
  /** How to change the object, such as `effectmq topic alter`. */
  readonly changedBy: string
}

export const createOnce = <A>(options: { readonly json: boolean }, creation: Creation<A>): Effect.Effect<void, CliFailure> =>
  Effect.catchIf(
    creation.create,
    ({ status }) => status === 409 || status === 412,
    Effect.fnUntraced(function* (refusal: CliFailure) {
      const { changedBy, what } = creation
      if (creation.read === undefined) return yield* refusal
      const existing = yield* Effect.mapError(creation.read, () => refusal)
      const difference = yield* creation.difference(existing)
      if (difference) return yield* failed(`${what} already exists, and differs (${difference}). To change it, use ${changedBy}`)
      yield* done(options.json, `The ${what} already exists as requested. Nothing was changed.`, existing)
    })
  )

/**
 * Repeats a change that reads the image and then writes, if a simultaneous change has made its command outdated.
 */
import type { MetadataError, MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { isConflict } from "../core/deciders/expectationOf.js"
import { Metadata } from "../Metadata.js"

/** One of the competing changes succeeds in every round, and the growing pauses spread the others out. */
const retries = Schedule.recurs(50).pipe(
  Schedule.modifyDelay(({ attempt }) => Effect.succeed(2 * attempt)),
  Schedule.jittered
)

const isLostRace = (error: unknown): boolean => {
  const tag = (error as { readonly _tag?: unknown } | undefined)?._tag
  return tag === "InvalidField" ? isConflict(error as MetadataError) : tag === "DefinitionChanged" || tag === "UserChanged"
}

/** `attempt` must read the image anew each time that it runs. The image is brought up to date before each repetition. */
export const retryOnConflict = <A, E, R>(
  attempt: Effect.Effect<A, E, R>
): Effect.Effect<A, E | MetadataUnavailable, R | Metadata> =>
  Effect.flatMap(Metadata, (metadata) => {
    let attempts = 0
    const next = Effect.suspend(
      (): Effect.Effect<A, E | MetadataUnavailable, R> => (attempts++ === 0 ? attempt : Effect.andThen(metadata.sync, attempt))
    )
    return Effect.retry(next, { schedule: retries, while: isLostRace })
  })

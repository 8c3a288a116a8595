/**
 * A time limit for each item of a stream. `Stream.timeoutOrElse` measures with the wall clock, so setting that clock back would hide a
 * silent peer for as long as the step.
 */
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"

export const failWhenSilent =
  <F>(silentMsMax: number, failure: F) =>
  <A, E, R>(items: Stream.Stream<A, E, R>): Stream.Stream<A, E | F, R> =>
    Stream.transformPull(items, (pull) =>
      Effect.succeed(Effect.timeoutOrElse(pull, { duration: silentMsMax, orElse: () => Effect.fail(failure) }))
    )

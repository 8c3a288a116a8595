/**
 * A `WaitingLine` for Effects.
 */
import * as Effect from "effect/Effect"
import type { Place, WaitingLine } from "../core/WaitingLine.js"

/** Runs `work` to its end when its turn has come. The caller has checked that the line is not full. */
export const inLine = <A, E>(line: WaitingLine, work: Effect.Effect<A, E>): Effect.Effect<A, E> =>
  Effect.suspend(() => {
    let begin = () => {}
    const place: Place = { state: "new", begin: () => begin() }
    const turn = Effect.async<void>((resume) => {
      begin = () => resume(Effect.void)
      line.enter(place)
    })
    return Effect.ensuring(
      Effect.zipRight(turn, Effect.uninterruptible(work)),
      Effect.sync(() => line.leave(place))
    )
  })

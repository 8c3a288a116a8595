/**
 * Layers are built without a turn of the event loop until one of them waits for I/O. These pauses keep the turns of a start short.
 */
import { nextTurnOf, untilShortTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Machine } from "../Machine.js"

/** After an I/O callback or a timer, the first immediate still runs in the same turn. */
const pause = Effect.andThen(
  nextTurnOf("server.start"),
  Effect.promise(() => untilShortTurnOf("server.start"))
)

/** Builds the layer in a later turn with little other work. A simulated machine has no long turns, so it does not wait. */
export const afterTurn = <A, E, R>(layer: Layer.Layer<A, E, R>): Layer.Layer<A, E, R> =>
  Layer.unwrap(Effect.flatMap(Machine, ({ isSimulated }) => Effect.as(isSimulated ? Effect.void : pause, layer)))

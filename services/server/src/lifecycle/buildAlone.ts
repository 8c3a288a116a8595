/**
 * Builds a broker's Layer in the current scope, with new instances of all its parts. `Layer.build` would reuse every Layer that the surrounding
 * program has already built, so two brokers in one process would share parts such as their `NodeState`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

/** The result has no memo map, so Layers that are built on top of it do not reuse the broker's parts either. */
export const buildAlone = <A, E, R>(layer: Layer.Layer<A, E, R>) =>
  Effect.flatMap(Effect.scope, (scope) => Layer.buildWithMemoMap(layer, Layer.makeMemoMapUnsafe(), scope)).pipe(
    Effect.map(Context.omit(Layer.CurrentMemoMap))
  )

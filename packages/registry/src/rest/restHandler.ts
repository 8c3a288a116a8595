/**
 * The registry's API as a request handler for `node:http`. The code of the API is loaded by the first request.
 */
import type { Gate } from "@effectmq/admin/callers/AdminGuard"
import { requestListenerOf } from "@effectmq/admin/http/requestListenerOf"
import * as Effect from "effect/Effect"

/** Runs an `import()`. */
export type Load = <A>(module: () => Promise<A>) => Promise<A>

export const restHandler = (gate: Gate, cacheSeconds: number, load: Load = (module) => module()) =>
  Effect.gen(function* () {
    const loaded = Effect.flatMap(
      Effect.promise(() => load(() => import("./restApp.js"))),
      ({ makeRestApp }) => makeRestApp(gate, cacheSeconds)
    )
    const app = Effect.flatten(yield* Effect.cached(Effect.uninterruptible(loaded)))
    return yield* requestListenerOf(app)
  })

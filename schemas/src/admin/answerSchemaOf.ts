/**
 * The schema of a route's answer. A route without a body answers undefined.
 */
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { loadRoute, type RouteName } from "./AdminRoutes.js"
import type { AnswerOf } from "./RouteCall.js"

export const answerSchemaOf = <Name extends RouteName>(route: Name) =>
  Effect.promise(async () => {
    const { answer = Schema.Undefined } = await loadRoute(route)
    return answer as Schema.Codec<AnswerOf<Name>, unknown>
  })

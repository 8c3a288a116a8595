/**
 * Records which services a user has replaced, so that the banner and the admin API do not describe built-in parts that are not in force.
 */
import { NodeState } from "@effectmq/admin/NodeState"
import type * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { replaceableKeys } from "./checkedReplacements.js"

export const noteReplacedParts = ({ mapUnsafe: given }: Context.Context<never>): Effect.Effect<void, never, NodeState> =>
  Effect.gen(function* () {
    const own = (yield* Effect.context<never>()).mapUnsafe
    const keys = replaceableKeys.filter((key) => given.has(key) && given.get(key) !== own.get(key))
    const state = yield* NodeState
    if (keys.length > 0) state.replacedParts = keys.map((key) => key.slice(key.lastIndexOf("/") + 1))
  })

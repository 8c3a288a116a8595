/**
 * What the admin API needs of the rules and connectors of its node.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { LoadedEngine } from "./Engine.js"
import type { Tallies } from "../jobs/Tallies.js"

export class NodeRules extends Context.Service<
  NodeRules,
  { readonly load: Effect.Effect<LoadedEngine>; readonly tallies: Tallies }
>()("@effectmq/rules/NodeRules") {}

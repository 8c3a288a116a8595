/**
 * Rules and connectors in the admin API. Only administrators say where messages go.
 */
import { wrapHandlers } from "@effectmq/admin/http/dispatch"
import { summedWithHistories } from "@effectmq/admin/monitoring/LagHistories"
import type { Resources } from "@effectmq/admin/Protocol"
import type * as Rules from "@effectmq/schemas/admin/Rules"
import { ruleRoutes } from "@effectmq/schemas/admin/routes/ruleRoutes"
import type { Authenticator } from "@effectmq/security/Authenticator"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { sumStatus } from "../jobs/core/Tally.js"
import type { NodeRules } from "../engine/NodeRules.js"
import * as ConnectorsResource from "./ConnectorsResource.js"
import { resendDeadLetters } from "./resendDeadLetters.js"
import * as RulesResource from "./RulesResource.js"

type View = Pick<Rules.RuleView, "name" | "status">

const sum = (answers: ReadonlyArray<unknown>, isPartial?: boolean) => {
  const byNode = answers.map((answer) => new Map(([answer].flat() as Array<View>).map((view) => [view.name, view])))
  const views = [...byNode[0].values()].map((view) => ({
    ...view,
    status: sumStatus(
      byNode.flatMap((views) => views.get(view.name)?.status ?? []),
      isPartial
    )
  }))
  return Array.isArray(answers[0]) ? views : views[0]
}

export const resourcesOf = (context: Context.Context<NodeRules | ShardEngines | Authenticator>): Resources => ({
  routes: ruleRoutes,
  handlers: wrapHandlers([...RulesResource.handlers, ...ConnectorsResource.handlers, resendDeadLetters], (handler) =>
    Effect.updateContext(
      handler,
      (request: Context.Context<Exclude<Effect.Services<typeof handler>, NodeRules | ShardEngines | Authenticator>>) =>
        Context.merge(context, request)
    )
  ),
  lists: {
    rules: { sum, isOfGroups: true },
    connectors: { ...summedWithHistories(sum), isOfGroups: true },
    "connector-dead-letters": { isOfGroups: true }
  }
})

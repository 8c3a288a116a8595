/**
 * Rules and connectors in the admin API. Only administrators say where messages go.
 */
import * as HttpRouter from "@effect/platform/HttpRouter"
import { summedWithHistories } from "@effectmq/admin/monitoring/LagHistories"
import type { Resources } from "@effectmq/admin/Protocol"
import { TenantQuery as query } from "@effectmq/admin/http/Queries"
import { administrator, operator, type Routes, viewer } from "@effectmq/admin/Routes"
import { LagHistory } from "@effectmq/schemas/admin/LagHistory"
import * as Rules from "@effectmq/schemas/admin/Rules"
import type { Authenticator } from "@effectmq/security/Authenticator"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { sumStatus } from "../../core/Tally.js"
import type { NodeRules } from "../NodeRules.js"
import * as ConnectorsResource from "./ConnectorsResource.js"
import * as RulesResource from "./RulesResource.js"

const routes: Routes = {
  "GET /rules": viewer("Rules, with counters and last errors", { query, answer: Schema.Array(Rules.RuleView) }),
  "GET /rules/:name": viewer("One rule", { query, answer: Rules.RuleView }),
  "PUT /rules/:name": administrator("Creates or replaces a rule", { query, body: Rules.PutRuleBody, answer: Rules.RuleView }),
  "DELETE /rules/:name": administrator("Deletes a rule", { query }),
  "POST /rules/try": operator("A rule's output for a sample, or why there is none; publishes nothing", {
    query,
    body: Rules.TryRuleBody,
    answer: Rules.RuleTrial
  }),
  "POST /rules/:name/pause": operator("Pauses a rule", { query }),
  "POST /rules/:name/resume": operator("Resumes it", { query }),
  "GET /connectors": viewer("Connectors, with lag, counters and last errors", {
    query,
    answer: Schema.Array(Rules.AnyConnectorView)
  }),
  "GET /connectors/:name": viewer("One connector, without its secrets", { query, answer: Rules.AnyConnectorView }),
  "GET /connectors/:name/history": viewer("Its lag and traffic in the last half hour", { query, answer: LagHistory }),
  "PUT /connectors/:name": administrator("Creates or replaces a connector", {
    // A connector reaches the node's network, disks, secrets and AWS identity.
    scope: "cluster",
    query,
    body: Rules.PutAnyConnectorBody,
    answer: Rules.AnyConnectorView
  }),
  "DELETE /connectors/:name": administrator("Deletes a connector, and what waits in its own topic", { query }),
  "POST /connectors/:name/pause": operator("Pauses a connector", { query }),
  "POST /connectors/:name/resume": operator("Resumes it", { query })
}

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
  routes,
  router: HttpRouter.use(HttpRouter.concat(RulesResource.router, ConnectorsResource.router), (handler) =>
    Effect.mapInputContext(
      handler,
      (request: Context.Context<Exclude<Effect.Effect.Context<typeof handler>, NodeRules | ShardEngines | Authenticator>>) =>
        Context.merge(context, request)
    )
  ),
  lists: { rules: { sum, isOfGroups: true }, connectors: { ...summedWithHistories(sum), isOfGroups: true } }
})

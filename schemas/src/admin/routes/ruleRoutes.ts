/**
 * The routes of rules and connectors.
 */
import * as Schema from "effect/Schema"
import { Comparison } from "../Comparison.js"
import { LagHistory } from "../LagHistory.js"
import * as Queries from "../Queries.js"
import { administrator, operator, viewer } from "../Route.js"
import * as Rules from "../Rules.js"

const query = Queries.TenantQuery

export const ruleRoutes = {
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
    answer: Schema.Array(Rules.ConnectorView)
  }),
  "GET /connectors/:name": viewer("One connector, without its secrets", { query, answer: Rules.ConnectorView }),
  "GET /connectors/:name/history": viewer("Its lag and traffic in the last half hour", { query, answer: LagHistory }),
  "PUT /connectors/:name": administrator("Creates or replaces a connector", {
    // A connector reaches the node's network, disks, secrets and AWS identity.
    scope: "cluster",
    query,
    body: Rules.PutConnectorBody,
    answer: Rules.ConnectorView
  }),
  "POST /connectors/:name/compare": administrator("The fields that a PUT of this body would change; changes nothing", {
    // The answer confirms a guessed secret, so it is only for those who can read the secrets in a backup.
    scope: "cluster",
    query,
    body: Rules.PutConnectorBody,
    answer: Comparison
  }),
  "DELETE /connectors/:name": administrator("Deletes a connector, and what waits in its own topic", {
    query: Queries.ConsentQuery
  }),
  "POST /connector-dead-letters/:name/resend": administrator("Sends a connector's dead letters to its target again", {
    query,
    body: Rules.ResendBody,
    answer: Rules.Resent
  }),
  "POST /connectors/:name/pause": operator("Pauses a connector", { query }),
  "POST /connectors/:name/resume": operator("Resumes it", { query })
}

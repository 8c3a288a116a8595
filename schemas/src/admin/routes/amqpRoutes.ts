/**
 * The routes of AMQP's virtual hosts, users and shovels.
 */
import * as Effect from "effect/Effect"
import { BooleanText, jsonText, NumberText } from "../../json/fields.js"
import * as Struct from "effect/Struct"
import * as Schema from "effect/Schema"
import { AmqpLabels } from "../../metadata/AmqpLabels.js"
import * as Amqp from "../Amqp.js"
import * as Cluster from "../AmqpCluster.js"
import * as Details from "../AmqpDetails.js"
import { CloseConnectionBody } from "../Connections.js"
import * as Queries from "../Queries.js"
import { RabbitDefinitions } from "../RabbitDefinitions.js"
import { administrator, operator, viewer } from "../Route.js"
import { AmqpRouting, AmqpTrial } from "../Routing.js"

const query = Queries.TenantQuery

const tag = "management"

const condition = Schema.optional(BooleanText)

export const DeleteExchangeQuery = Schema.Struct({ ...Queries.ConsentQuery.fields, ifUnused: condition })

export const DeleteQueueQuery = Schema.Struct({ ...Queries.CountedLossQuery.fields, ifUnused: condition, ifEmpty: condition })

export const ConnectionDetailsQuery = Schema.Struct({
  ...Queries.TenantQuery.fields,
  id: Schema.optional(Schema.String),
  /** Only the consumers of this queue, with their channels and connections; at most 200 connections of each node. */
  queue: Schema.optional(Schema.String)
})

const count = (fallback: number, max: number) =>
  NumberText.check(Schema.isInt(), Schema.isBetween({ minimum: 0, maximum: max })).pipe(
    Schema.withDecodingDefaultType(Effect.succeed(fallback))
  )

export const QueueRangeQuery = Schema.Struct({
  ...Queries.TenantQuery.fields,
  /** A part of the name, or with `regex` a regular expression. Case is ignored. */
  name: Schema.optional(Schema.String),
  regex: Schema.optional(BooleanText),
  reverse: Schema.optional(BooleanText),
  /** Adds the sums over all queues of the virtual host. */
  sums: Schema.optional(BooleanText),
  skip: count(0, Number.MAX_SAFE_INTEGER),
  limit: count(100, 1000)
})

export const PatchAmqpLabelsBody = AmqpLabels.mapFields(Struct.map(Schema.optional))

export const RoutingQuery = Schema.Struct({ ...Queries.TenantQuery.fields, trial: jsonText(AmqpTrial) })

export const UsersQuery = Schema.Struct({ secrets: Schema.optional(Schema.Literal("true")) })

/** With `keepPasswords`, the password is only for a new account in `default`. Existing accounts keep theirs. */
export const PutUserQuery = Schema.Struct({ keepPasswords: Schema.optional(Schema.Literal("true")) })

const names = Schema.optional(Schema.Union([Schema.String, Schema.Array(Schema.String).check(Schema.isMaxLength(1000))]))

const MetricsQuery = Schema.Struct({
  form: Schema.Literals(["aggregated", "per-object", "detailed"]).pipe(
    Schema.withDecodingDefaultType(Effect.succeed("aggregated"))
  ),
  /** For `detailed`: RabbitMQ's groups of metrics, and the virtual hosts to report. */
  family: names,
  vhost: names
})

export const amqpRoutes = {
  "GET /amqp/queues": viewer("Queues of AMQP clients", { query: Queries.NamesQuery, answer: Amqp.AmqpQueueList }),
  "GET /amqp/queues/:name": viewer("One queue", { query, answer: Amqp.AmqpQueueSummary }),
  "PUT /amqp/queues/:name": operator("Makes a queue", {
    tag,
    query,
    body: Amqp.PutAmqpQueueBody,
    answer: Amqp.AmqpQueueSummary
  }),
  "DELETE /amqp/queues/:name": operator("Deletes a queue; returns its message count", {
    tag,
    query: DeleteQueueQuery,
    answer: Amqp.AmqpCount
  }),
  "POST /amqp/queues/:name/purge": operator("Purges a queue", { tag, query: Queries.CountedLossQuery, answer: Amqp.AmqpCount }),
  "POST /amqp/queues/:name/get": operator("Reads messages; needs the right to read the queue", {
    tag,
    query,
    body: Details.AmqpGetBody,
    answer: Schema.Array(Details.AmqpMessageView)
  }),
  "GET /amqp/queues/:name/messages": viewer("Peeks at the next messages; needs the right to read the queue", {
    query: Queries.PeekQuery,
    answer: Schema.Array(Details.AmqpMessageView)
  }),
  "POST /amqp/queues/:name/send-back": operator("Returns dead letters to the queues in which they died", {
    query,
    body: Details.AmqpSendBackBody,
    answer: Details.AmqpSentBack
  }),
  "GET /amqp/routing": viewer("AMQP's part of `POST /routing/try`", {
    query: RoutingQuery,
    answer: AmqpRouting
  }),
  "POST /amqp/publish": operator("Publishes a message; needs the right to write to the exchange", {
    tag,
    query,
    body: Details.AmqpPublishBody,
    answer: Details.AmqpPublished
  }),
  "GET /amqp/details/queues": viewer("A page of queues with rates and policies", {
    tag,
    query: Queries.NamesQuery,
    answer: Schema.Array(Details.AmqpQueueDetails)
  }),
  "GET /amqp/details/queue-range": viewer("Such queues by their position in the order of names", {
    tag,
    query: QueueRangeQuery,
    answer: Details.AmqpQueueRange
  }),
  "GET /amqp/details/queues/:name": viewer("One such queue", { tag, query, answer: Details.AmqpQueueDetails }),
  "GET /amqp/details/queues/:name/history": viewer("The queue's length and traffic in the last half hour", {
    query,
    answer: Details.AmqpQueueHistory
  }),
  "GET /amqp/details/exchanges": viewer("A page of exchanges with policies", {
    tag,
    query: Queries.NamesQuery,
    answer: Schema.Array(Details.AmqpExchangeDetails)
  }),
  "GET /amqp/details/exchanges/:name": viewer("One such exchange", { tag, query, answer: Details.AmqpExchangeDetails }),
  "GET /amqp-connections": viewer("AMQP connections with channels and consumers", {
    tag,
    query: ConnectionDetailsQuery,
    answer: Schema.Array(Details.AmqpConnectionSummary)
  }),
  "DELETE /amqp-connections/:id": operator("Closes one of them", { tag, query, body: CloseConnectionBody }),
  "GET /amqp-unroutable": viewer("Recent messages that reached no queue", { query, answer: Details.AmqpUnroutableList }),
  "GET /amqp-hosts": viewer("The caller's virtual hosts, with their limits", {
    tag,
    scope: "caller",
    answer: Schema.Array(Cluster.AmqpHostSummary)
  }),
  "GET /amqp-hosts/:name": viewer("One of them, by its tenant", { tag, scope: "caller", answer: Cluster.AmqpHostSummary }),
  "PATCH /amqp-limits": administrator("Limits the queues of a virtual host", {
    scope: "cluster",
    query,
    body: Cluster.PatchAmqpHostLimitsBody
  }),
  "GET /amqp-overview": viewer("The names of the cluster and of this node", {
    tag,
    scope: "caller",
    answer: Cluster.AmqpOverview
  }),
  "GET /amqp-nodes": viewer("Limits and churn of each broker", { answer: Schema.Array(Cluster.AmqpNodeSummary) }),
  "GET /amqp-certificates": viewer("When this node's certificates expire", { answer: Schema.Array(Cluster.AmqpCertificate) }),
  "GET /amqp-metrics": viewer("This process's metrics under RabbitMQ's names", {
    query: MetricsQuery,
    contentType: "text/plain"
  }),
  "GET /amqp-parameters": viewer("RabbitMQ's global parameters", { answer: Schema.Array(Cluster.AmqpParameter) }),
  "PUT /amqp-parameters/:name": administrator("Sets one", { body: Cluster.PutAmqpParameterBody }),
  "DELETE /amqp-parameters/:name": administrator("Deletes one"),
  "GET /amqp-shovels": viewer("Shovels in RabbitMQ's terms", { scope: "caller", answer: Schema.Array(Cluster.AmqpShovel) }),
  "PUT /amqp-shovels/:name": administrator("Creates or replaces one", {
    scope: "cluster",
    query,
    body: Cluster.PutAmqpShovelBody
  }),
  "DELETE /amqp-shovels/:name": administrator("Deletes one", { scope: "cluster", query }),
  "POST /amqp-shovels/:name/restart": administrator("Restarts or resumes one", { scope: "cluster", query }),
  "GET /amqp-labels": viewer("Description and tags of a virtual host", { tag, query, answer: AmqpLabels }),
  "PUT /amqp-labels": administrator("Sets them", { query, body: AmqpLabels }),
  "PATCH /amqp-labels": administrator("Changes one of them", { query, body: PatchAmqpLabelsBody }),
  "GET /amqp-users": viewer("Users across tenants, with RabbitMQ's permissions", {
    query: UsersQuery,
    answer: Schema.Array(Details.AmqpUser)
  }),
  "GET /amqp-users/:name": viewer("One such user", { answer: Details.AmqpUser }),
  "PUT /amqp-users/:name": administrator("Creates or changes it in all its tenants", {
    query: PutUserQuery,
    body: Details.PutAmqpUserBody
  }),
  "DELETE /amqp-users/:name": administrator("Deletes it in all its tenants"),
  "PATCH /amqp-users/:name/limits": administrator("Limits its connections and channels", {
    body: Cluster.PatchAmqpUserLimitsBody
  }),
  "PATCH /amqp-users/:name/permissions": administrator("Sets its permissions in a tenant", {
    scope: "cluster",
    query,
    body: Details.PutAmqpPermissionBody
  }),
  "GET /amqp/exchanges": viewer("Exchanges", { query: Queries.NamesQuery, answer: Amqp.AmqpExchangeList }),
  "PUT /amqp/exchanges/:name": operator("Declares an exchange", {
    tag,
    query,
    body: Amqp.PutAmqpExchangeBody,
    answer: Amqp.AmqpExchangeSummary
  }),
  "DELETE /amqp/exchanges/:name": operator("Deletes an exchange", { tag, query: DeleteExchangeQuery }),
  "GET /amqp/bindings": viewer("Bindings", { tag, query: Queries.BindingsQuery, answer: Amqp.AmqpBindingList }),
  "POST /amqp/bindings": operator("Binds", { tag, query, body: Amqp.AmqpBindingBody, answer: Amqp.AmqpBindingBody }),
  "POST /amqp/bindings/delete": operator("Unbinds", { tag, query, body: Amqp.AmqpBindingBody }),
  "GET /amqp/policies": viewer("Policies", { tag, query, answer: Amqp.AmqpPolicyList }),
  "PUT /amqp/policies/:name": operator("Creates or changes a policy", {
    tag: "policymaker",
    query,
    body: Amqp.PutAmqpPolicyBody,
    answer: Amqp.AmqpPolicySummary
  }),
  "DELETE /amqp/policies/:name": operator("Deletes a policy", { tag: "policymaker", query }),
  "GET /amqp/operator-policies": viewer("Operator policies", { tag, query, answer: Amqp.AmqpPolicyList }),
  "PUT /amqp/operator-policies/:name": administrator("Creates or changes an operator policy", {
    scope: "cluster",
    query,
    body: Amqp.PutAmqpPolicyBody,
    answer: Amqp.AmqpPolicySummary
  }),
  "DELETE /amqp/operator-policies/:name": administrator("Deletes an operator policy", { scope: "cluster", query }),
  "POST /amqp/definitions": administrator("Imports a definitions file of RabbitMQ", {
    scope: "cluster",
    query,
    body: RabbitDefinitions,
    answer: Amqp.AmqpImportReport
  })
}

/**
 * AMQP's part in the admin API.
 */
import { CloseConnectionBody } from "@effectmq/schemas/admin/Connections"
import * as HttpRouter from "@effect/platform/HttpRouter"
import { lookThrough } from "@effectmq/admin/http/NamePages"
import type { Homes, ProtocolAdmin } from "@effectmq/admin/Protocol"
import * as Queries from "@effectmq/admin/http/Queries"
import { administrator, operator, type Routes, viewer } from "@effectmq/admin/Routes"
import * as Amqp from "@effectmq/schemas/admin/Amqp"
import * as Cluster from "@effectmq/schemas/admin/AmqpCluster"
import * as Details from "@effectmq/schemas/admin/AmqpDetails"
import { RabbitDefinitions } from "@effectmq/schemas/admin/RabbitDefinitions"
import { AmqpRouting } from "@effectmq/schemas/admin/Routing"
import { AmqpLabels } from "@effectmq/schemas/metadata/AmqpLabels"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { AmqpServer, type AmqpServerService } from "../AmqpServer.js"
import * as HostsResource from "./internal/HostsResource.js"
import * as NodesResource from "./internal/NodesResource.js"
import * as ParametersResource from "./internal/ParametersResource.js"
import { QueueHistory } from "./internal/QueueHistory.js"
import * as QueueHistoryResource from "./internal/QueueHistoryResource.js"
import * as ShovelsResource from "./internal/ShovelsResource.js"
import { checkHostOfRequest } from "./internal/taggedCallers.js"
import * as UnroutableResource from "./internal/UnroutableResource.js"
import * as AmqpDetailsResource from "./AmqpDetailsResource.js"
import * as AmqpLabelsResource from "./AmqpLabelsResource.js"
import * as AmqpMessagesResource from "./AmqpMessagesResource.js"
import * as AmqpQueueContents from "./AmqpQueueContents.js"
import * as AmqpResource from "./AmqpResource.js"
import * as AmqpRoutingResource from "./AmqpRoutingResource.js"
import * as AmqpUsersResource from "./AmqpUsersResource.js"
import { refreshed } from "./AmqpHost.js"

const ofOneHost = HttpRouter.concatAll(
  AmqpResource.router,
  AmqpDetailsResource.router,
  AmqpMessagesResource.router,
  AmqpQueueContents.router,
  AmqpRoutingResource.router,
  AmqpLabelsResource.router
)

const router = HttpRouter.concatAll(
  HttpRouter.use(ofOneHost, (handler) => Effect.zipRight(checkHostOfRequest, handler)),
  AmqpUsersResource.router,
  HostsResource.router,
  NodesResource.router,
  ParametersResource.router,
  ShovelsResource.router,
  UnroutableResource.router
)

const query = Queries.TenantQuery
const tag = "management"

const routes: Routes = {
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
    query: AmqpResource.DeleteQueueQuery,
    answer: Amqp.AmqpCount
  }),
  "POST /amqp/queues/:name/purge": operator("Purges a queue", { tag, query, answer: Amqp.AmqpCount }),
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
    query: AmqpRoutingResource.RoutingQuery,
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
    query: AmqpDetailsResource.QueueRangeQuery,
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
    query: AmqpDetailsResource.ConnectionDetailsQuery,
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
    query: NodesResource.MetricsQuery,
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
  "PATCH /amqp-labels": administrator("Changes one of them", { query, body: AmqpLabelsResource.PatchAmqpLabelsBody }),
  "GET /amqp-users": viewer("Users across tenants, with RabbitMQ's permissions", {
    query: AmqpUsersResource.UsersQuery,
    answer: Schema.Array(Details.AmqpUser)
  }),
  "GET /amqp-users/:name": viewer("One such user", { answer: Details.AmqpUser }),
  "PUT /amqp-users/:name": administrator("Creates or changes it in all its tenants", {
    query: AmqpUsersResource.PutUserQuery,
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
  "DELETE /amqp/exchanges/:name": operator("Deletes an exchange", { tag, query: AmqpResource.DeleteExchangeQuery }),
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

/** Queues looked at in one turn. */
const turnMax = 10_000

const homesOf = (server: AmqpServerService): Homes => ({
  noun: "virtual host",
  importPath: "/api/v1/amqp/definitions",
  of: (tenant) => {
    const home = server.home?.(tenant)
    return home?.is === "there" || home?.is === "lost" ? home : undefined
  }
})

const adminWith = (server: AmqpServerService, history: QueueHistory): ProtocolAdmin => ({
  resources: {
    routes,
    router: HttpRouter.provideService(HttpRouter.concat(router, QueueHistoryResource.router(history)), AmqpServer, server),
    lists: { "amqp-connections": {}, "amqp-nodes": {}, "amqp-unroutable": UnroutableResource.list },
    homes: { amqp: homesOf(server) }
  },
  clients: (tenant) => server.clients?.(tenant) ?? [],
  backlog: (tenant, add) =>
    Effect.flatMap(refreshed(server.hosts.get(tenant)), () =>
      lookThrough(server.hosts.get(tenant)?.topology.queuesByName.values() ?? [], turnMax, ({ definition, queue }) => {
        add("queue", definition.name, queue.counts().ready)
        return true
      })
    ),
  meters: { messagesIn: "effectmq_amqp_published_total", messagesOut: "effectmq_amqp_delivered_total" },
  waiting: (meters) => Effect.succeed(meters.get("effectmq_amqp_messages_ready") ?? 0),
  sample: (tenants) => QueueHistoryResource.sampleQueues(server, history, tenants)
})

export const amqpAdmin = (server: AmqpServerService): ProtocolAdmin => adminWith(server, new QueueHistory())

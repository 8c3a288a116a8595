/**
 * AMQP's part in the admin API.
 */
import * as HttpRouter from "@effect/platform/HttpRouter"
import { lookThrough } from "@effectmq/admin/NamePages"
import type { Homes, ProtocolAdmin } from "@effectmq/admin/Protocol"
import * as Queries from "@effectmq/admin/Queries"
import { administrator, operator, type Routes, viewer } from "@effectmq/admin/Routes"
import * as Amqp from "@effectmq/schemas/admin/Amqp"
import { RabbitDefinitions } from "@effectmq/schemas/admin/RabbitDefinitions"
import * as Effect from "effect/Effect"
import { AmqpServer, type AmqpServerService } from "../AmqpServer.js"
import { router } from "./AmqpResource.js"

const query = Queries.TenantQuery

const routes: Routes = {
  "GET /amqp/queues": viewer("Queues of AMQP clients", { query: Queries.NamesQuery, answer: Amqp.AmqpQueueList }),
  "GET /amqp/queues/:name": viewer("One queue", { query, answer: Amqp.AmqpQueueSummary }),
  "PUT /amqp/queues/:name": operator("Makes a queue", {
    query,
    body: Amqp.PutAmqpQueueBody,
    answer: Amqp.AmqpQueueSummary
  }),
  "DELETE /amqp/queues/:name": operator("Deletes a queue; answers how many messages", { query, answer: Amqp.AmqpCount }),
  "POST /amqp/queues/:name/purge": operator("Drops what waits in it", { query, answer: Amqp.AmqpCount }),
  "GET /amqp/exchanges": viewer("Exchanges", { query: Queries.NamesQuery, answer: Amqp.AmqpExchangeList }),
  "PUT /amqp/exchanges/:name": operator("Makes an exchange", {
    query,
    body: Amqp.PutAmqpExchangeBody,
    answer: Amqp.AmqpExchangeSummary
  }),
  "DELETE /amqp/exchanges/:name": operator("Deletes an exchange", { query }),
  "GET /amqp/bindings": viewer("Bindings", { query: Queries.BindingsQuery, answer: Amqp.AmqpBindingList }),
  "POST /amqp/bindings": operator("Binds", { query, body: Amqp.AmqpBindingBody, answer: Amqp.AmqpBindingBody }),
  "POST /amqp/bindings/delete": operator("Unbinds", { query, body: Amqp.AmqpBindingBody }),
  "GET /amqp/policies": viewer("Policies", { query, answer: Amqp.AmqpPolicyList }),
  "PUT /amqp/policies/:name": operator("Makes or changes a policy", {
    query,
    body: Amqp.PutAmqpPolicyBody,
    answer: Amqp.AmqpPolicySummary
  }),
  "DELETE /amqp/policies/:name": operator("Deletes a policy", { query }),
  "GET /amqp/operator-policies": viewer("Policies that cap the others", { query, answer: Amqp.AmqpPolicyList }),
  "PUT /amqp/operator-policies/:name": administrator("Makes or changes such a policy", {
    query,
    body: Amqp.PutAmqpPolicyBody,
    answer: Amqp.AmqpPolicySummary
  }),
  "DELETE /amqp/operator-policies/:name": administrator("Deletes such a policy", { query }),
  "POST /amqp/definitions": administrator("Imports a definitions file of RabbitMQ", {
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

export const amqpAdmin = (server: AmqpServerService): ProtocolAdmin => ({
  resources: { routes, router: HttpRouter.provideService(router, AmqpServer, server), homes: { amqp: homesOf(server) } },
  clients: (tenant) => server.clients?.(tenant) ?? [],
  backlog: (tenant, add) =>
    Effect.suspend(() =>
      lookThrough(server.hosts.get(tenant)?.topology.queuesByName.values() ?? [], turnMax, ({ definition, queue }) => {
        add("queue", definition.name, queue.counts().ready)
        return true
      })
    ),
  meters: { messagesIn: "effectmq_amqp_published_total", messagesOut: "effectmq_amqp_delivered_total" },
  waiting: (meters) => Effect.succeed(meters.get("effectmq_amqp_messages_ready") ?? 0)
})

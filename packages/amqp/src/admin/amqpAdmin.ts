/**
 * AMQP's part in the admin API.
 */
import { wrapHandlers } from "@effectmq/admin/http/dispatch"
import { lookThrough } from "@effectmq/admin/http/NamePages"
import type { Homes, ProtocolAdmin } from "@effectmq/admin/Protocol"
import { amqpRoutes } from "@effectmq/schemas/admin/routes/amqpRoutes"
import * as Effect from "effect/Effect"
import { AmqpServer, type AmqpServerService } from "../AmqpServer.js"
import * as HostsResource from "./HostsResource.js"
import * as NodesResource from "./NodesResource.js"
import * as ParametersResource from "./ParametersResource.js"
import { QueueHistory } from "./QueueHistory.js"
import * as QueueHistoryResource from "./QueueHistoryResource.js"
import * as ShovelsResource from "./ShovelsResource.js"
import { checkHostOfRequest } from "./rights/taggedCallers.js"
import * as UnroutableResource from "./UnroutableResource.js"
import * as AmqpDetailsResource from "./AmqpDetailsResource.js"
import * as AmqpLabelsResource from "./AmqpLabelsResource.js"
import * as AmqpMessagesResource from "./AmqpMessagesResource.js"
import * as AmqpQueueContents from "./AmqpQueueContents.js"
import * as AmqpResource from "./AmqpResource.js"
import * as AmqpRoutingResource from "./AmqpRoutingResource.js"
import * as AmqpUsersResource from "./AmqpUsersResource.js"
import { refreshed } from "./AmqpHost.js"

const ofOneHost = [
  ...AmqpResource.handlers,
  ...AmqpDetailsResource.handlers,
  ...AmqpMessagesResource.handlers,
  ...AmqpQueueContents.handlers,
  ...AmqpRoutingResource.handlers,
  ...AmqpLabelsResource.handlers
]

const handlers = [
  ...wrapHandlers(ofOneHost, (handler) => Effect.andThen(checkHostOfRequest, handler)),
  ...AmqpUsersResource.handlers,
  ...HostsResource.handlers,
  ...NodesResource.handlers,
  ...ParametersResource.handlers,
  ...ShovelsResource.handlers,
  ...UnroutableResource.handlers
]

/** Queues looked at in one turn. */
const turnMax = 10_000

const homesOf = (server: AmqpServerService): Homes => ({
  noun: "virtual host",
  importPath: "/api/v1/amqp/definitions",
  of: (tenant) => {
    const home = server.home(tenant)
    return home.is === "there" || home.is === "lost" ? home : undefined
  }
})

const adminWith = (server: AmqpServerService, history: QueueHistory): ProtocolAdmin => ({
  resources: {
    routes: amqpRoutes,
    handlers: wrapHandlers([...handlers, ...QueueHistoryResource.handlers(history)], Effect.provideService(AmqpServer, server)),
    lists: { "amqp-connections": {}, "amqp-nodes": {}, "amqp-unroutable": UnroutableResource.list },
    homes: { amqp: homesOf(server) }
  },
  clients: (tenant) => server.clients(tenant),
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

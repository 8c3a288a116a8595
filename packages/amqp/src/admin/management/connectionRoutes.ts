/** `/api/connections`, `/api/channels` and `/api/consumers`, of all nodes. */
import { isUtf8 } from "node:buffer"
import { HttpServerRequest } from "effect/http/HttpServerRequest"
import { notFound } from "@effectmq/admin/http/AdminRequest"
import type { AmqpChannelSummary, AmqpConnectionSummary } from "@effectmq/schemas/admin/AmqpDetails"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import {
  type Answer,
  converted,
  deleted,
  escaped,
  type Host,
  unlessMissing,
  type ViewRequest,
  type ViewRoutes,
  withRates
} from "./ViewRequest.js"

interface Connected extends AmqpConnectionSummary {
  readonly host: Host
  /** Unique in the cluster. */
  readonly name: string
}

export const connectedTo = (host: Host): Answer<ReadonlyArray<Connected>> =>
  Effect.flatMap(host.get<ReadonlyArray<AmqpConnectionSummary>>("/amqp-connections"), (all) =>
    converted(all, (one) => ({ ...one, host, name: `${one.address}:${one.port} -> ${one.id}` }))
  )

/** Of these connections together. */
export const trafficOf = (all: ReadonlyArray<AmqpConnectionSummary>) => {
  const sum = (of: "traffic" | "trafficRates", key: "receivedBytes" | "sentBytes") =>
    all.reduce((total, one) => total + (one[of]?.[key] ?? 0), 0)
  return withRates([
    ["recv_oct", sum("traffic", "receivedBytes"), sum("trafficRates", "receivedBytes")],
    ["send_oct", sum("traffic", "sentBytes"), sum("trafficRates", "sentBytes")]
  ])
}

const connectionOf = (one: Connected) => ({
  auth_mechanism: one.mechanism,
  container_id: one.containerId,
  host: one.localAddress,
  peer_cert_subject: one.peerSubject ?? null,
  ...trafficOf([one]),
  timeout: one.heartbeatSeconds,
  user_who_performed_action: one.user ?? "",
  channel_max: one.channelMax,
  channels: one.channels.length,
  client_properties: one.properties,
  connected_at: one.sinceMs,
  frame_max: one.frameMax,
  name: one.name,
  node: one.node,
  peer_host: one.address,
  peer_port: one.port,
  port: one.localPort,
  protocol: one.protocol,
  ssl: one.transport === "tls" || one.transport === "wss",
  state: one.isBlocked === true ? "blocked" : "running",
  type: "network",
  user: one.user ?? "",
  user_provided_name: one.properties["connection_name"],
  vhost: one.host.vhost
})

const channelHead = ({ name, node, user }: Connected, { number }: AmqpChannelSummary) => ({
  name: `${name} (${number})`,
  node,
  number,
  user: user ?? ""
})

const channelsOf = (one: Connected) =>
  one.channels.map((channel) => ({
    ...channelHead(one, channel),
    confirm: channel.confirms,
    connection_details: { name: one.name, peer_host: one.address, peer_port: one.port },
    consumer_count: channel.consumers.length,
    messages_unacknowledged: channel.unacknowledged,
    prefetch_count: channel.prefetch,
    state: "running",
    transactional: channel.transactional,
    user_who_performed_action: one.user ?? "",
    vhost: one.host.vhost
  }))

function* consumersIn(one: Connected) {
  for (const channel of one.channels) {
    for (const consumer of channel.consumers)
      yield {
        ack_required: consumer.acknowledges,
        arguments: consumer.priority === 0 ? {} : { "x-priority": consumer.priority },
        channel_details: { ...channelHead(one, channel), connection_name: one.name, peer_host: one.address, peer_port: one.port },
        consumer_tag: consumer.tag,
        consumer_timeout: consumer.timeoutMs,
        exclusive: consumer.exclusive,
        prefetch_count: consumer.prefetch,
        queue: { name: consumer.queue, vhost: one.host.vhost }
      }
  }
}

/** The items of all connections, which may be very many, and may each have very many. */
const itemsIn = <A>(all: ReadonlyArray<Connected>, itemsOf: (one: Connected) => Iterable<A>): Effect.Effect<ReadonlyArray<A>> =>
  inSteps("amqp.connection-routes", function* () {
    const items: Array<A> = []
    for (const one of all) {
      for (const item of itemsOf(one)) yield items.push(item)
      yield
    }
    return items
  })

export const consumersOf = (host: Host) => Effect.flatMap(connectedTo(host), (all) => itemsIn(all, consumersIn))

const each =
  <A>(itemsOf: (one: Connected) => Iterable<A>) =>
  (request: ViewRequest) =>
    Effect.flatMap(request.ofHosts(connectedTo), (all) => itemsIn(all, itemsOf))

const withName = <A extends { readonly name: string }>(request: ViewRequest, items: ReadonlyArray<A>): Answer<A> => {
  const item = items.find(({ name }) => name === request.part("name"))
  return item === undefined ? Effect.fail(notFound(request.part("name"))) : Effect.succeed(item)
}

const named = (request: ViewRequest) => Effect.flatMap(request.ofHosts(connectedTo), (all) => withName(request, all))

const ofUser = (request: ViewRequest) =>
  Effect.map(request.ofHosts(connectedTo), (all) => all.filter(({ user }) => user === request.part("user")))

/** Node reads the bytes of a header as Latin-1, and most clients send UTF-8. */
const reasonOfRequest = Effect.map(HttpServerRequest, ({ headers: { "x-reason": reason = "" } }) => {
  const bytes = Buffer.from(reason, "latin1")
  return isUtf8(bytes) ? bytes.toString() : reason
})

const close = ({ host, id }: Connected) =>
  Effect.flatMap(reasonOfRequest, (reason) => host.call("DELETE", `/amqp-connections/${escaped(id)}`, { reason }))

export const connectionRoutes: ViewRoutes = {
  "GET /connections": each((one) => [connectionOf(one)]),
  "GET /vhosts/:vhost/connections": each((one) => [connectionOf(one)]),
  "GET /connections/username/:user": (request) => Effect.flatMap(ofUser(request), (all) => converted(all, connectionOf)),
  "DELETE /connections/username/:user": (request) =>
    deleted(Effect.flatMap(ofUser(request), (all) => Effect.forEach(all, (one) => unlessMissing(close(one))))),
  "GET /connections/:name": (request) => Effect.map(named(request), connectionOf),
  "DELETE /connections/:name": (request) => deleted(Effect.flatMap(named(request), close)),
  "GET /connections/:name/channels": (request) => Effect.map(named(request), channelsOf),
  "GET /channels": each(channelsOf),
  "GET /vhosts/:vhost/channels": each(channelsOf),
  "GET /channels/:name": (request) =>
    Effect.gen(function* () {
      const all = yield* request.ofHosts(connectedTo)
      const channel = yield* withName(request, yield* itemsIn(all, channelsOf))
      const owners = all.filter(({ name }) => name === channel.connection_details.name)
      const consumers = yield* itemsIn(owners, consumersIn)
      return { ...channel, consumer_details: consumers.filter((one) => one.channel_details.name === channel.name) }
    }),
  "GET /consumers": each(consumersIn),
  "GET /consumers/:vhost": each(consumersIn)
}

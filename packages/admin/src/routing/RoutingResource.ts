/**
 * `/routing/try`: the route explorer. `/subscribers`: the MQTT subscribers of a topic, by the route tables.
 */
import type { Destination } from "@effectmq/messaging/publisher/BrokerPublisher"
import { PublishRules } from "@effectmq/messaging/topics/core/PublishRules"
import { topicNameError } from "@effectmq/messaging/topics/core/TopicFilter"
import * as Interceptor from "@effectmq/messaging/Interceptor"
import { standInClientId } from "@effectmq/messaging/space/StandIn"
import { Messaging } from "@effectmq/messaging/Messaging"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { AmqpRouting, Subscribers, TryRouteBody } from "@effectmq/schemas/admin/Routing"
import type { RocketMqGroupView } from "@effectmq/schemas/admin/RocketMq"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { Authorizer } from "@effectmq/security/Authorizer"
import { Bans } from "@effectmq/security/Bans"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Record from "effect/Record"
import * as Result from "effect/Result"
import { badRequest, knownTenant, ok, tenant } from "../http/AdminRequest.js"
import { handle, routesOf } from "../http/handle.js"
import { typedContent } from "../topics/typedContent.js"
import { subscribersListedMax, sumSubscribers } from "../http/ListOrder.js"
import { ServedProtocols } from "../Protocol.js"
import type { Routes } from "../http/Routes.js"
import { ServerSettings } from "../ServerSettings.js"
import { connectionOf } from "./TrialRights.js"
import { ClusterLook } from "../watches/Watches.js"

export { ClusterLook }

const listSubscribers = handle(coreRoutes, "GET /subscribers", function* (request) {
  const { topic, ...wished } = yield* request.query()
  const tenantId = yield* knownTenant(wished.tenant)
  const problem = topicNameError(topic, { lengthMax: 65_535, levelsMax: 65_535 })
  if (problem !== undefined) return yield* badRequest(`invalid topic name: ${problem}`)
  const spaces = (yield* Messaging).spaces().filter((space) => space.tenant === tenantId)
  const parts: Array<Subscribers> = []
  for (const space of spaces) {
    const { crowd, direct: matches, groups } = space.routes.routeWithCrowd(topic)
    const direct = matches.filter(({ subscriber }) => subscriber.clientId !== standInClientId)
    const listed = direct.slice(0, subscribersListedMax)
    let clientCount = direct.length
    yield* visitInSteps("admin.routing", crowd?.matches() ?? [], (match) => {
      if (clientCount++ < subscribersListedMax) listed.push(match)
    })
    parts.push({
      clientCount,
      clients: listed.map(({ noLocal, qos, subscriber: { clientId, online } }) => ({
        clientId,
        qos,
        connected: online,
        noLocal
      })),
      groups: groups
        .slice(0, 1000)
        .map(({ filter, name, onlineCount, size }) => ({ name, filter, members: size, connected: onlineCount }))
    })
  }
  return ok(sumSubscribers(parts))
})

const destinationOf = ({ destination, key, protocol, retain }: TryRouteBody): Destination =>
  protocol === "amqp"
    ? { to: "exchange", exchange: destination, routingKey: key ?? "" }
    : protocol === "mqtt"
      ? { to: "mqtt", topic: destination, retain }
      : { to: "topic", topic: destination, key }

const tryRoute = handle(coreRoutes, "POST /routing/try", function* (request) {
  const tenantId = yield* tenant
  const asked = yield* request.body({ hasBigInts: true })
  const { address, clientId, groups, key, protocol, retain, user } = asked
  if (protocol === "mqtt" && key !== undefined) return yield* badRequest("an MQTT message has no key")
  if (protocol !== "mqtt" && retain === true) return yield* badRequest("only an MQTT message can be retained")
  const authorizer = yield* Authorizer
  const look = yield* ClusterLook
  const ask = <A>(path: string, parameters: Record<string, string>) =>
    Effect.map(look(`${path}?${new URLSearchParams({ tenant: tenantId, ...parameters })}`, "viewer"), ({ status, text }) => {
      const answer = JSON.parse(text)
      return { status, result: status === 200 ? Result.succeed(answer as A) : Result.fail(String(answer.message)) }
    })
  const settings = (yield* ServerSettings).live.current
  const options = {
    rewrite: settings["mqtt.rewrite"],
    topicLengthMax: settings["mqtt.topicLengthMax"],
    topicLevelsMax: settings["mqtt.topicLevelsMax"],
    delayedEnabled: settings["mqtt.delayed.enabled"],
    delayedSecondsMax: settings["mqtt.delayed.secondsMax"]
  }
  const servedByName = yield* ServedProtocols
  const served = [...servedByName.values()]
  const storedTopic = servedByName.get("rocketmq")?.storedTopic
  const bans = yield* Bans
  const nowMs = yield* Clock.currentTimeMillis
  const { RouteExplorer } = yield* Effect.promise(() => import("./RouteExplorer.js"))
  const explorer = new RouteExplorer({
    tenant: tenantId,
    image: (yield* Metadata).image(),
    authorizer,
    interceptors: yield* Interceptor.all,
    publishRules: new PublishRules(options),
    recordRules: PublishRules.ofRecords(options),
    subscribers: (topic) => Effect.map(ask<Subscribers>("/subscribers", { topic }), ({ result }) => result),
    amqp: (trial) =>
      Effect.map(ask<AmqpRouting>("/amqp/routing", { trial: JSON.stringify(trial) }), ({ result, status }) =>
        status === 404 ? undefined : result
      ),
    banOf: (publisher) => bans.find?.({ tenant: tenantId, user: publisher.user, ...connectionOf(publisher) }, nowMs),
    rocketMq: storedTopic && {
      storedTopic,
      groups: (topic, limit) =>
        Effect.map(
          ask<ReadonlyArray<RocketMqGroupView>>("/rocketmq-groups", { topic, limit: String(limit) }),
          ({ result }) => result
        )
    },
    readers: (arrival) =>
      Effect.map(Effect.all(served.flatMap((one) => one.readers?.(tenantId, arrival) ?? [])), (all) => all.flat())
  })
  const { headers: given = {} } = asked
  const headers = Record.map(given, (value) => (typeof value === "string" ? value : stringifyWithBigInts(value)))
  const isTyped = protocol === "amqp" && Object.values(given).some((value) => typeof value !== "string")
  const headersJson = isTyped ? stringifyWithBigInts(given) : undefined
  const message = { ...(yield* typedContent({ ...asked, headers })), headersJson, publisher: { user, groups, clientId, address } }
  return ok(yield* explorer.explore(protocol, destinationOf(asked), message))
})

export const handlers = [tryRoute, listSubscribers]

export const routes: Routes = /* @__PURE__ */ routesOf(coreRoutes, handlers)

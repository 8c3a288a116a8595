/**
 * `/amqp/routing`: the exchanges and queues that a message would reach, for the route explorer. Exchanges are shown no message, so none remembers it.
 */
import { badRequest, knownTenant, ok } from "@effectmq/admin/http/AdminRequest"
import { handle } from "@effectmq/admin/http/handle"
import { TrialRights } from "@effectmq/admin/routing/TrialRights"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { Queue } from "@effectmq/queues/Queue"
import type { AmqpRouting, AmqpTrial, RouteStep } from "@effectmq/schemas/admin/Routing"
import { amqpRoutes } from "@effectmq/schemas/admin/routes/amqpRoutes"
import { parseWithBigInts } from "@effectmq/schemas/json/ExactJson"
import * as Effect from "effect/Effect"
import { AmqpServer } from "../AmqpServer.js"
import { emptyTable } from "../codec/FieldTable.js"
import type { NameRights } from "../access/NameRights.js"
import type { Exchange, Route } from "../exchanges/Exchange.js"
import type { Routed } from "../exchanges/Matcher.js"
import { findRoute, mayWriteTopicOf } from "../routing/Route.js"
import { sharedExchange, topicOfKey } from "@effectmq/schemas/RoutingKey"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import { mayUseKey } from "../publishing/ownPublish.js"
import { fromHeaders } from "../messages/PropertyHeaders.js"
import { nameRights } from "../access/NameRights.js"
import { countsFor } from "../topics/topicRoutes.js"
import { checkedTable } from "./AmqpDeclarations.js"
import { hostOf, isDetached } from "./AmqpHost.js"
import { unavailable } from "./AmqpMessagesResource.js"
import { hasCounts } from "../queue/knownCounts.js"

const stepsMax = 50

type Step = AmqpRouting["steps"][number]
type Verdict = Pick<RouteStep, "verdict" | "detail">

interface Trial {
  readonly host: VirtualHost
  readonly asked: AmqpTrial
  readonly routed: Routed
  readonly rights: NameRights | undefined
  /** Why `rights` has just said no. */
  denial(deed: string): Omit<RouteStep, "depth">
}

const check = (name: string, detail: string): RouteStep => ({ depth: 0, kind: "check", name, verdict: "stops", detail })

const refusalOf = ({ asked: { routingKey }, denial, rights }: Trial, exchange: Exchange): RouteStep | undefined => {
  const { declaration, name } = exchange
  const what = name === "" ? "the default exchange" : `the exchange ${name}`
  if (rights?.write(name) === false) return { depth: 0, ...denial(`write to ${what}`) }
  if (declaration.internal) return check("Internal exchange", "only other exchanges can publish to it")
  return mayUseKey({ exchange, rights }, routingKey) ? undefined : { depth: 0, ...denial(`use the key ${routingKey} on ${what}`) }
}

const verdictOf = ({ asked, denial, rights }: Trial, queue: Queue, via: string): Verdict => {
  if (!mayWriteTopicOf(queue, rights)) {
    const { detail, name } = denial("write to the topic of this stream")
    return { verdict: "stops", detail: `${name}: ${detail}` }
  }
  if (queue.fault !== undefined) return { verdict: "stops", detail: `unavailable: ${queue.fault}` }
  if (!hasCounts(queue)) return { verdict: "receives", detail: via }
  const { lengthBytesMax = Number.POSITIVE_INFINITY, lengthMax = Number.POSITIVE_INFINITY, overflow } = queue.settings
  const { consumers, ready, readyBytes } = queue.counts()
  const isFull = ready >= lengthMax || readyBytes + asked.payloadBytes > lengthBytesMax
  if (isFull && overflow !== "drop-head") return { verdict: "stops", detail: `full, and its overflow is ${overflow}` }
  const state = isFull ? "full: the oldest message makes room" : consumers === 1 ? "1 consumer" : `${consumers} consumers`
  return { verdict: "receives", detail: `${via}; ${state}` }
}

/** The route as a tree: each exchange and queue below the first exchange that leads to it. */
const stepsOf = (trial: Trial, from: Exchange, route: Route): Pick<AmqpRouting, "steps" | "unlisted"> => {
  const { asked, denial, host, rights, routed } = trial
  const steps: Array<Step> = []
  const queues = new Map(route.queues.map((queue) => [queue.name, queue]))
  const exchanges = new Map((route.exchanges ?? []).filter((one) => one !== from).map((one) => [one.name, one]))
  const toQueue = (name: string, depth: number, via: string): void => {
    const queue = queues.get(name)
    if (queue === undefined || steps.length >= stepsMax) return
    queues.delete(name)
    steps.push({ depth, kind: "queue", name, topic: queue.foreignTopic ?? queue.ownTopic, ...verdictOf(trial, queue, via) })
  }
  const toExchange = (name: string, depth: number, via: string): void => {
    const exchange = exchanges.get(name)
    if (exchange === undefined || steps.length >= stepsMax) return
    exchanges.delete(name)
    steps.push({ depth, kind: "exchange", name, verdict: "passes", detail: via })
    if (name !== sharedExchange || rights?.writeTopic(name, asked.routingKey) !== false) visit(exchange, depth + 1)
    else steps.push({ depth: depth + 1, ...denial(`publish to ${topicOfKey(asked.routingKey)}`) })
  }
  const visit = (exchange: Exchange, depth: number): void => {
    const before = steps.length
    let isMatched = false
    if (exchange.name === "") toQueue(asked.routingKey, depth, "by its name")
    else {
      exchange.matcher.match(routed, (binding) => {
        const { destination: name, destinationKind: kind, routingKey } = binding
        const via = routingKey === "" ? "bound" : `bound with ${routingKey}`
        isMatched = true
        if (exchange.name === sharedExchange && host.topology.isSuspended(binding)) {
          if (steps.length < stepsMax)
            steps.push({ depth, kind, name, verdict: "skips", detail: `${via} by a user who has lost the right to it` })
        } else (kind === "queue" ? toQueue : toExchange)(name, depth, via)
      })
    }
    if (exchange.alternate !== undefined) toExchange(exchange.alternate, depth, "alternate exchange")
    if (steps.length > before || isMatched || exchange.name === sharedExchange || steps.length >= stepsMax) return
    const detail = exchange.name === "" ? `there is no queue ${asked.routingKey}` : "no binding matches"
    steps.push({ depth, kind: "note", name: "Unroutable", verdict: "skips", detail })
  }
  visit(from, 0)
  // A random exchange answers differently each time.
  for (const name of queues.keys()) toQueue(name, 0, "chosen at random")
  return { steps, unlisted: queues.size }
}

const typedHeadersOf = (json: string) =>
  Effect.flatMap(
    Effect.try({ try: () => Object(parseWithBigInts(json)), catch: () => badRequest("headersJson is not JSON") }),
    checkedTable
  )

export const handlers = [
  handle(amqpRoutes, "GET /amqp/routing", function* (request) {
    const { tenant, trial: asked } = yield* request.query()
    const { operatorAccess } = yield* AmqpServer
    const host = yield* hostOf(yield* knownTenant(tenant))
    if (isDetached(host)) return yield* unavailable(`vhost '${host.name}' is down: try again later`)
    const { publisher = { isRule: true }, routingKey, topic } = asked
    const exchange = host.topology.exchange(asked.exchange)
    const nowhere = { steps: [], unlisted: 0, exchanges: [], topics: [], isShared: false }
    if (exchange === undefined)
      return ok({ ...nowhere, refusal: check("Unknown exchange", `there is no exchange ${asked.exchange}`) })
    if (topic === undefined && Buffer.byteLength(routingKey) > 255)
      return yield* badRequest("a routing key has at most 255 bytes")
    const properties = fromHeaders(Object.entries(asked.headers).map(([name, value]) => ({ name, value })))
    const headers = asked.headersJson === undefined ? properties.headers : yield* typedHeadersOf(asked.headersJson)
    const routed: Routed = {
      routingKey,
      headers: () => headers ?? emptyTable,
      property: (name) =>
        name === "correlation_id" ? properties.correlationId : name === "message_id" ? properties.messageId : undefined
    }
    const imagined = new TrialRights(operatorAccess.authorizer, (yield* Metadata).image(), tenant, publisher, host.name)
    const rights = imagined.permissions && nameRights(imagined.permissions, (one) => host.rewritten(one))
    const trial: Trial = { host, asked, routed, rights, denial: (deed) => imagined.refusal(deed) }
    const refusal = refusalOf(trial, exchange)
    // Behind a refusal it shows where the message would go with all rights.
    const onward = refusal === undefined ? trial : { ...trial, rights: undefined }
    const route = findRoute(
      host.topology,
      exchange,
      routed,
      topic === undefined ? { rights: onward.rights } : { counts: countsFor(host.topology, topic) }
    )
    const routing: AmqpRouting = {
      refusal,
      ...stepsOf(onward, exchange, route),
      exchanges: (route.exchanges ?? []).map(({ name }) => name),
      topics: route.queues.flatMap(({ foreignTopic, ownTopic }) => foreignTopic ?? ownTopic ?? []),
      isShared: route.isShared
    }
    return ok(routing)
  })
]

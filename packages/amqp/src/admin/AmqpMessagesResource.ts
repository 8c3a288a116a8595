/**
 * `/amqp/publish` and `/amqp/queues/:name/get`. Beside the role, a caller who is a user needs the rights that its AMQP client would need.
 */
import { waitForRate } from "@effectmq/security/rates/core/waitForRate"
import { sharedAccounts } from "@effectmq/security/TenantQuotas"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { handle } from "@effectmq/admin/http/handle"
import type { Delivery, Publisher, Queue } from "@effectmq/queues/Queue"
import { stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { AdminCaller } from "@effectmq/admin/AdminCaller"
import { AdminError, audited, auditedPublish, badRequest, ok, tenant, publishBytesMax } from "@effectmq/admin/http/AdminRequest"
import { callerClientId as clientId, principalIn } from "@effectmq/admin/callers/CallerRights"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { AmqpMessageView, AmqpPublishBody } from "@effectmq/schemas/admin/AmqpDetails"
import { amqpRoutes } from "@effectmq/schemas/admin/routes/amqpRoutes"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import { mayImpersonate } from "@effectmq/security/acl/Roles"
import { withoutMqttOrigin } from "../messages/withoutMqttOrigin.js"
import * as Effect from "effect/Effect"
import { type AmqpMessage, framedMessage } from "../messages/AmqpMessage.js"
import { AmqpServer } from "../AmqpServer.js"
import { readProperties, writeProperties } from "../codec/ContentHeader.js"
import { tableToJson } from "../codec/JsonTable.js"
import { AmqpError } from "../codec/ReplyCode.js"
import { expirationOf } from "../amqp091/Publishing.js"
import { binderOf } from "../topology/Binders.js"
import { as091 } from "../messages/Formats.js"
import { awaitSubscribers } from "../publishing/hostPublish.js"
import { denialOf, type OwnPublish, passOwn } from "../publishing/ownPublish.js"
import { divert, routeTraced } from "../routing/passMessage.js"
import { noteUnroutable } from "../publishing/unroutable.js"
import { nameRights } from "../access/NameRights.js"
import { isBase64Of } from "./isBase64Of.js"
import { checkedTable } from "./AmqpDeclarations.js"
import { asked, attempt, hostOf, isDetached, preconditionFailed } from "./AmqpHost.js"

/** With so many bytes of messages, a get ends early. */
const gottenBytesMax = 4 * 1024 * 1024
/** Of one payload, so that the answer fits into a frame between nodes. */
const shownBytesMax = 6 * 1024 * 1024

export const unavailable = (message: string) => new AdminError({ status: 503, error: "Unavailable", message })
export const refused = (message: string) => new AdminError({ status: 403, error: "ACCESS_REFUSED", message })

/** The live virtual host, and the caller's rights there. The admin token and this machine have all. */
export const accessTo = (tenantId: string) =>
  Effect.gen(function* () {
    const { operatorAccess } = yield* AmqpServer
    const host = yield* hostOf(tenantId)
    if (isDetached(host)) return yield* unavailable(`vhost '${host.name}' is down: try again later`)
    const { address = "", user } = yield* AdminCaller
    const common = { tenantId, host, user, context: operatorAccess.context }
    if (user === undefined) return { ...common, rights: undefined, binder: undefined }
    const principal = yield* principalIn(tenantId)
    if (principal === undefined) return yield* refused(`access to vhost '${host.name}' refused for user '${user}'`)
    const permissions = operatorAccess.authorizer.permissions({ principal, clientId, address, virtualHost: host.name })
    const binder = principal.superuser ? undefined : binderOf(user, clientId, principal.external)
    return {
      ...common,
      binder,
      rights: nameRights(
        permissions,
        (topic) => host.rewritten(topic),
        () => binder
      )
    }
  })

/** The same for the tenant of the request. */
export const access = Effect.flatMap(tenant, accessTo)

const messageOf = ({ exchange, isText = false, payload, properties, routingKey }: typeof AmqpPublishBody.Type, nowMs: number) =>
  Effect.gen(function* () {
    const headers = yield* checkedTable(properties.headers ?? {}, routingKey)
    const bytes = Buffer.from(payload, isText ? "utf8" : "base64")
    if (!isText && !isBase64Of(bytes, payload)) return yield* badRequest("the payload is not valid base64")
    noteAllocated(bytes.length)
    const written = writeProperties({ ...properties, headers: properties.headers && headers })
    const message = yield* attempt(() =>
      framedMessage(exchange, routingKey, written, bytes, {
        persistent: properties.deliveryMode === 2,
        priority: properties.priority ?? -1,
        expirationMs: expirationOf(properties.expiration),
        publishedAtMs: nowMs
      })
    )
    return withoutMqttOrigin(message)
  })

/** Counts the message for its tenant, and waits for the tenant's rate. */
const withinQuotas = Effect.fnUntraced(function* (tenant: string, { bodySize, persistent }: AmqpMessage) {
  const account = (yield* sharedAccounts)?.of(tenant)
  if (account === undefined) return
  const tooLarge = account.sizeRefusal(bodySize)
  if (tooLarge !== undefined) return yield* badRequest(tooLarge)
  const noRoom = account.storageRefusal(persistent ? bodySize : 0)
  if (noRoom !== undefined) return yield* unavailable(noRoom)
  const waitMs = account.reserve(systemTime.nowMs(), bodySize)
  if (waitMs > 0) {
    yield* Effect.callback<void>((resume, signal) =>
      waitForRate({ rate: account.rate, time: systemTime, waitMs, isOver: () => signal.aborted }, () => resume(Effect.void))
    )
  }
  account.received(1, bodySize)
})

/** The answer says whether the message was routed, so it waits as a mandatory publish does. */
const untilSubscribersKnown = (own: OwnPublish): Effect.Effect<void> =>
  Effect.suspend(() => {
    const wait = awaitSubscribers(own, own.exchange, own.message)
    return wait === undefined
      ? Effect.void
      : Effect.flatMap(
          Effect.promise(() => wait),
          () => untilSubscribersKnown(own)
        )
  })

const publish = handle(amqpRoutes, "POST /amqp/publish", function* (request) {
  const given = yield* request.body({ bytesMax: publishBytesMax, hasBigInts: true })
  const { context, host, rights, tenantId, user } = yield* access
  const blocked = context.blockedBy(tenantId)
  if (blocked !== undefined) return yield* unavailable(`publishers are blocked: ${blocked}`)
  const original = yield* messageOf(given, context.nowMs())
  noteAllocated(original.bodySize)
  const exchange = yield* attempt(() => host.exchangeNamed(given.exchange))
  const own = { host, context, rights, exchange, message: original, tenant: tenantId, clientId, user }
  const denial = yield* attempt(() => denialOf(own))
  if (denial !== undefined) return yield* refused(denial.reason)
  const { userId = user } = given.properties
  const principal = userId === user ? undefined : yield* principalIn(tenantId)
  if (user !== undefined && userId !== user && !(principal && mayImpersonate((yield* Metadata).image(), principal))) {
    return yield* preconditionFailed(`user_id property set to '${userId}' but authenticated user was '${user}'`)
  }
  yield* untilSubscribersKnown(own)
  yield* withinQuotas(tenantId, original)
  const passed = passOwn(own)
  const store = passed?.refusal?.divert
  if (passed?.refusal !== undefined && store === undefined) {
    return yield* (passed.refusal.code === "denied" ? refused : preconditionFailed)(passed.refusal.reason)
  }
  context.counters.published++
  context.counters.publishedBytes += original.bodySize
  const isRouted = yield* asked<boolean>((done) => {
    const route = (publisher: Publisher) => host.router.publish(exchange, passed?.message ?? original, true, publisher, 0, rights)
    const nack = () => new AmqpError("preconditionFailed", "Unable to publish message. Check queue limits.")
    const publisher: Publisher = { settled: (_, accepted) => done(accepted ? undefined : nack(), true) }
    if (store !== undefined) return divert(store, publisher, 0)
    const count = passed?.trace === undefined ? route(publisher) : routeTraced(passed.trace, publisher, route)
    if (count === 0) done(undefined, false)
  })
  if (!isRouted) {
    context.counters.unroutable++
    noteUnroutable(context, own, exchange.name, original.routingKey)
  }
  yield* auditedPublish(tenantId, "amqp-publish", exchange.name, `routing key ${original.routingKey}`)
  return ok({ routed: isRouted })
})

interface Gotten {
  readonly message: AmqpMessage
  readonly redelivered: boolean
  readonly delivery: Delivery
  readonly left: number
}

/** `hold` is called also where the request has ended meanwhile. */
const getOne = (queue: Queue, hold: (delivery: Delivery) => void) =>
  asked<Gotten | undefined>((done) =>
    queue.get(false, (message, redelivered, delivery, left) => {
      if (delivery !== undefined) hold(delivery)
      done(undefined, message && delivery && { message, redelivered, delivery, left })
    })
  )

export const viewOf = (
  { left, message: stored, redelivered }: Omit<Gotten, "delivery">,
  payloadBytesMax: number
): AmqpMessageView => {
  const message = as091(stored)
  const { bytesByName: _, headers, ...properties } = readProperties(message.properties)
  return {
    exchange: message.exchange,
    routingKey: message.routingKey,
    redelivered,
    left,
    properties: headers === undefined ? properties : { ...properties, headers: tableToJson(headers) },
    payloadBytes: message.body.length,
    payload: message.body.subarray(0, payloadBytesMax).toString("base64")
  }
}

/** All are held until the last is read, so that none comes twice, and each returns to its old place. */
const get = handle(amqpRoutes, "POST /amqp/queues/:name/get", function* (request) {
  const { count, payloadBytesMax = Number.POSITIVE_INFINITY, settle } = yield* request.body()
  const { host, rights, tenantId, user } = yield* access
  const { name } = request.params
  const { queue } = yield* attempt(() => host.queueNamed(name, undefined))
  const where = `queue '${name}' in vhost '${host.name}'`
  if (rights?.read(name) === false) return yield* refused(`read access to ${where} refused for user '${user}'`)
  if (queue.kind === "stream") return yield* preconditionFailed(`basic.get not supported by stream ${where}`)
  if (queue.kind === "quorum" && queue.settings.singleActiveConsumer) {
    return yield* preconditionFailed(`cannot obtain access to single active consumer ${where}`)
  }
  if (queue.whenCurrent !== undefined) yield* asked((done) => queue.whenCurrent?.(() => done(undefined)))
  if (queue.fault !== undefined) return yield* unavailable(`the store of ${where} is down or inaccessible`)
  const held: Array<Delivery> = []
  let isReleased = false
  const hold = (delivery: Delivery): void => {
    if (isReleased) queue.release(delivery, false)
    else held.push(delivery)
  }
  const views: Array<AmqpMessageView> = []
  const read = Effect.gen(function* () {
    for (let bytes = 0; views.length < count && bytes < gottenBytesMax;) {
      const gotten = yield* getOne(queue, hold)
      if (gotten === undefined) return
      if (Math.min(gotten.message.bodySize, payloadBytesMax) > shownBytesMax) {
        return yield* badRequest(`a payload has more than ${shownBytesMax} bytes: ask for a part of it`)
      }
      const view = viewOf(gotten, payloadBytesMax)
      views.push(view)
      bytes += stringifyWithBigInts(view).length
    }
  })
  const release = Effect.sync(() => {
    isReleased = true
    for (const delivery of held) queue.release(delivery, false)
  })
  yield* Effect.onError(read, () => release)
  if (settle === "release") yield* release
  else for (const delivery of held) queue[settle](delivery)
  yield* audited(tenantId, "amqp-queue-get", name, `${views.length} messages, ${settle}`)
  return ok(views)
})

export const handlers = [publish, get]

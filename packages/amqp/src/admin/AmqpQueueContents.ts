/**
 * `/amqp/queues/:name/messages` shows the head of a queue and changes nothing. `/send-back` returns its dead letters.
 */
import { audited, knownTenant, ok, pathPart, tenant } from "@effectmq/admin/http/AdminRequest"
import { callerPermissions, checkMayRead } from "@effectmq/admin/callers/CallerRights"
import { handle } from "@effectmq/admin/http/handle"
import type { PeekedMessage } from "@effectmq/queues/Queue"
import { shownBytesMax } from "@effectmq/schemas/admin/Records"
import { amqpRoutes } from "@effectmq/schemas/admin/routes/amqpRoutes"
import { mayUseName } from "@effectmq/security/Authorizer"
import * as Effect from "effect/Effect"
import { nameRights } from "../access/NameRights.js"
import { sendBack } from "../publishing/sendBack.js"
import { asked, attempt, hostOf, isDetached, preconditionFailed } from "./AmqpHost.js"
import { unavailable, viewOf } from "./AmqpMessagesResource.js"
import { queueNamed } from "./AmqpResource.js"

const peekMsMax = 8000

const readableQueue = (tenantId: string) =>
  Effect.gen(function* () {
    const name = yield* pathPart("name")
    yield* checkMayRead(tenantId, `the queue ${name}`, (permissions) => mayUseName(permissions, "subscribe", name))
    const host = yield* hostOf(tenantId)
    const { queue } = yield* queueNamed(host, name)
    if (queue.kind === "stream") return yield* preconditionFailed(`${name} is a stream: read its topic`)
    if (queue.whenCurrent !== undefined) yield* asked((done) => queue.whenCurrent?.(() => done(undefined)))
    if (isDetached(host) || queue.fault !== undefined)
      return yield* unavailable(`the queue ${name} is unavailable: try again later`)
    return { host, queue }
  })

const peek = handle(amqpRoutes, "GET /amqp/queues/:name/messages", function* (request) {
  const wished = yield* request.query()
  const { queue } = yield* readableQueue(yield* knownTenant(wished.tenant))
  const peeked = yield* asked<ReadonlyArray<PeekedMessage> | undefined>((done) =>
    queue.peek?.(wished.limit, (messages) => done(undefined, messages))
  ).pipe(Effect.timeoutOrElse({ duration: peekMsMax, orElse: () => Effect.undefined }))
  if (peeked === undefined) return yield* unavailable(`the queue ${queue.name} does not answer: try again later`)
  const { ready } = queue.counts()
  const [skipped, bytesMax] = wished.whole === undefined ? [0, shownBytesMax] : [wished.limit - 1, Number.POSITIVE_INFINITY]
  return ok(
    peeked
      .slice(skipped)
      .map(({ isRedelivered: redelivered, message }, at) =>
        viewOf({ message, redelivered, left: Math.max(0, ready - skipped - at - 1) }, bytesMax)
      )
  )
})

const sendBackLetters = handle(amqpRoutes, "POST /amqp/queues/:name/send-back", function* (request) {
  const { count } = yield* request.body()
  const tenantId = yield* tenant
  const { host, queue } = yield* readableQueue(tenantId)
  // An exclusive queue is its connection's alone.
  yield* attempt(() => host.queueNamed(queue.name, undefined))
  const permissions = yield* callerPermissions(tenantId)
  const result = yield* sendBack(host, queue, count, permissions && nameRights(permissions, (topic) => host.rewritten(topic)))
  const sent = result.sent.reduce((sum, { messages }) => sum + messages, 0)
  yield* audited(tenantId, "amqp-queue-send-back", queue.name, `${sent} messages`)
  return ok(result)
})

export const handlers = [peek, sendBackLetters]

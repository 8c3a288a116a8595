/**
 * `/sessions/:clientId/messages`: the messages that wait for one client.
 */
import { checkMayRead, checkNotDenied } from "@effectmq/admin/callers/CallerRights"
import { checkFinalized } from "@effectmq/admin/cluster/checkFinalized"
import { AdminError, audited, done, notFound, ok, tenant } from "@effectmq/admin/http/AdminRequest"
import { handle } from "@effectmq/admin/http/handle"
import { messageContent } from "@effectmq/admin/topics/RetainedResource"
import { mqttRoutes } from "@effectmq/schemas/admin/routes/mqttRoutes"
import { deniesTopic } from "@effectmq/security/Authorizer"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { cancelledMax } from "../sessions/core/outbound/CancelledMessages.js"
import { sessionsOf } from "./SessionsResource.js"

/** Less than another node waits for this answer. */
const storedMsMax = 8_000

const unreadable = ({ message }: StorageError) => new AdminError({ status: 503, error: "Unavailable", message })
const conflict = (error: string, message: string) => new AdminError({ status: 409, error, message })

/** Also for a missing session, because a node that lacks the session answers for the one that lacks the message. */
const unknown = (clientId: string, id: string) => notFound(`no message ${id} waits for ${clientId}`)

const named = Effect.fnUntraced(function* (tenantId: string, clientId: string, id: string) {
  const waiting = (yield* sessionsOf(tenantId)).waitingFor(clientId)
  const found = waiting && (yield* Effect.mapError(waiting.find(id), unreadable))
  return waiting === undefined || found === undefined ? yield* unknown(clientId, id) : { waiting, found }
})

const listWaiting = handle(mqttRoutes, "GET /sessions/:clientId/messages", function* (request) {
  const { after, limit, tenant: tenantId } = yield* request.query()
  const { clientId } = request.params
  const waiting = (yield* sessionsOf(tenantId)).waitingFor(clientId)
  if (waiting === undefined) return yield* notFound(`there is no session of ${clientId}`)
  return ok(yield* Effect.mapError(waiting.list(limit, after), unreadable))
})

const showWaiting = handle(mqttRoutes, "GET /sessions/:clientId/messages/:id", function* ({ params: { clientId, id } }) {
  const tenantId = yield* tenant
  const { message, summary } = (yield* named(tenantId, clientId, id)).found
  yield* checkMayRead(tenantId, `the topic ${message.topic}`, (permissions) => permissions.subscribe(message.topic))
  return ok({ ...summary, ...messageContent(message) })
})

const cancelWaiting = handle(mqttRoutes, "DELETE /sessions/:clientId/messages/:id", function* ({ params: { clientId, id } }) {
  const tenantId = yield* tenant
  const { found, waiting } = yield* named(tenantId, clientId, id)
  const { topic } = found.message
  yield* checkNotDenied(tenantId, `cancel a message for ${topic}`, (permissions) => deniesTopic(permissions, "publish", topic))
  yield* checkFinalized("cancelling a waiting message")
  const result = yield* waiting
    .cancel(found)
    .pipe(
      Effect.interruptible,
      Effect.timeoutOrElse({ duration: storedMsMax, orElse: () => Effect.succeed("unstored" as const) })
    )
  if (result === "gone") return yield* unknown(clientId, id)
  if (result === "connected") return yield* conflict("Connected", `${clientId} is connected, so its messages are being delivered`)
  if (result === "too-many")
    return yield* conflict(
      "LimitReached",
      `${cancelledMax} messages for ${clientId} are cancelled already: clear its queue instead`
    )
  yield* audited(tenantId, "session-message-cancel", clientId, `message ${id} to ${topic}`)
  if (result === "cancelled") return done
  const message = "the cancellation is not stored yet, so a restart may bring the message back"
  return yield* new AdminError({ status: 504, error: "OutcomeUnknown", message })
})

export const handlers = [listWaiting, showWaiting, cancelWaiting]

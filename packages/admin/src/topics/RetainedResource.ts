/**
 * `/retained`: the retained messages of a tenant. A topic is one part of the path, encoded.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { deniesTopic } from "@effectmq/security/Authorizer"
import { spacesOf } from "../http/AdminRequest.js"
import type { RetainedSummary, RetainedView } from "@effectmq/schemas/admin/Messages"
import type { Message } from "@effectmq/messaging/messages/Message"
import { Messaging } from "@effectmq/messaging/Messaging"
import { findRetained, removeFromOwners } from "@effectmq/messaging/space/findRetained"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import type { StorageError } from "@effectmq/storage/StorageError"
import { filterError, hasWildcard, isNodeFigure } from "@effectmq/messaging/topics/core/TopicFilter"
import * as Effect from "effect/Effect"
import { ServerSettings } from "../ServerSettings.js"
import { AdminError, audited, badRequest, done, notFound, ok, spaceOf, tenant } from "../http/AdminRequest.js"
import { checkMayRead, checkNotDenied } from "../callers/CallerRights.js"
import { handle } from "../http/handle.js"

export const messageSummary = (message: Message): RetainedSummary => ({
  topic: message.topic,
  qos: message.qos,
  payloadBytes: message.payloadEnd - message.payloadStart,
  publisher: message.publisher,
  publishedAtMs: message.publishedAtMs,
  expiresAtMs: message.expiresAtMs === 0 ? null : message.expiresAtMs
})

/** What the list leaves out. */
export const messageContent = ({ payload, properties = {} }: Message) => {
  const { contentType, responseTopic, userProperties } = properties
  return {
    payloadBase64: payload.toString("base64"),
    ...(contentType === undefined ? {} : { contentType }),
    ...(responseTopic === undefined ? {} : { responseTopic }),
    ...(userProperties === undefined ? {} : { headers: userProperties.map(([name, value]) => ({ name, value })) })
  }
}

const unavailable = (message: string) => new AdminError({ status: 503, error: "NodeUnavailable", message })

const inTime = Effect.timeoutOrElse({
  duration: "10 seconds",
  orElse: () => Effect.fail(unavailable("a shard group that owns retained messages does not answer"))
})

const find = (space: TenantSpace, filter: string, countMax: number) =>
  Effect.callback<ReadonlyArray<Message>>((resume, signal) =>
    findRetained(
      space,
      filter,
      countMax,
      (messages) => resume(Effect.succeed(messages)),
      () => !signal.aborted
    )
  ).pipe(inTime)

const findOne = (space: TenantSpace, topic: string) =>
  Effect.flatMap(hasWildcard(topic) ? Effect.succeed([]) : find(space, topic, 1), ([message]) =>
    message === undefined ? Effect.fail(notFound(`no message is retained for ${topic}`)) : Effect.succeed(message)
  )

const listRetained = handle(coreRoutes, "GET /retained", function* (request) {
  const wished = yield* request.query()
  const settings = (yield* ServerSettings).live.current
  const limits = { levelsMax: settings["mqtt.topicLevelsMax"], lengthMax: settings["mqtt.topicLengthMax"] }
  const problem = filterError(wished.filter, limits)
  if (problem !== undefined) return yield* Effect.fail(badRequest(`${wished.filter} is not a valid topic filter: ${problem}`))
  const space = yield* spaceOf(yield* Messaging, wished.tenant)
  const found = yield* find(space, wished.filter, wished.limit + 1)
  return ok({
    messages: found.slice(0, wished.limit).map(messageSummary),
    more: found.length > wished.limit
  })
})

const showRetained = handle(coreRoutes, "GET /retained/:topic", function* (request) {
  const space = yield* spaceOf(yield* Messaging, yield* tenant)
  const { topic } = request.params
  yield* checkMayRead(space.tenant, `the topic ${topic}`, (permissions) => permissions.subscribe(topic))
  const message = yield* findOne(space, topic)
  const view: RetainedView = { ...messageSummary(message), ...messageContent(message) }
  return ok(view)
})

const deleteRetained = handle(coreRoutes, "DELETE /retained/:topic", function* (request) {
  const tenantId = yield* tenant
  const spaces = yield* spacesOf(yield* Messaging, tenantId)
  const { topic } = request.params
  yield* checkNotDenied(tenantId, `delete the message of ${topic}`, (permissions) => deniesTopic(permissions, "publish", topic))
  const [first] = spaces
  if (first?.peers?.retained !== undefined && !isNodeFigure(topic)) {
    yield* findOne(first, topic)
    const error = yield* inTime(
      awaitCallback<StorageError | undefined>(
        (resume) => void removeFromOwners(first, topic, (one) => resume(Effect.succeed(one)))
      )
    )
    if (error !== undefined) return yield* Effect.fail(unavailable(error.message))
  } else if (spaces.filter(({ retained }) => retained.delete(topic)).length === 0)
    return yield* Effect.fail(notFound(`no message is retained for ${topic}`))
  yield* audited(tenantId, "retained-delete", topic)
  return done
})

export const handlers = [listRetained, showRetained, deleteRetained]

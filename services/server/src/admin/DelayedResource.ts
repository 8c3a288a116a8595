/**
 * `/delayed`: messages that are published later.
 */
import type { DelayedSummary, DelayedView } from "@effectmq/schemas/admin/Messages"
import { NodeTransport } from "@effectmq/network/NodeTransport"
import type { DelayedEntry } from "@effectmq/messaging/Delayed"
import { Messaging } from "@effectmq/messaging/Messaging"
import * as HttpRouter from "@effect/platform/HttpRouter"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { audited, done, notFound, ok, pathPart, query, spaceOf, tenant } from "./AdminRequest.js"
import { DelayedQuery } from "./Queries.js"
import { messageContent, messageSummary } from "./RetainedResource.js"

/** Each node of a cluster counts its ids by itself, so there they end with the node's. */
const idSuffix = Effect.map(
  Effect.serviceOption(NodeTransport),
  Option.match({ onNone: () => "", onSome: ({ nodeId }) => `@${nodeId}` })
)

/** As this node stores it. An id of another node keeps its suffix, and is not found here. */
const storedId = (id: string) =>
  Effect.map(idSuffix, (suffix) => (id.endsWith(suffix) ? id.slice(0, id.length - suffix.length) : id))

const summaryOf = ({ dueMs, id, message, scheduling }: DelayedEntry, suffix: string): DelayedSummary => {
  const summary = messageSummary(message)
  return { id: id + suffix, dueMs, ...summary, publishedAtMs: scheduling?.receivedAtMs ?? summary.publishedAtMs }
}

const listDelayed = Effect.gen(function* () {
  const wished = yield* query(DelayedQuery)
  const space = yield* spaceOf(yield* Messaging, wished.tenant)
  const entries = space.delayed.list()
  const suffix = yield* idSuffix
  return ok({
    messages: entries.slice(0, wished.limit).map((entry) => summaryOf(entry, suffix)),
    more: entries.length > wished.limit
  })
})

const unknown = (id: string) => notFound(`no delayed message is called ${id}`)

const showDelayed = Effect.gen(function* () {
  const space = yield* spaceOf(yield* Messaging, yield* tenant)
  const id = yield* pathPart("id")
  const stored = yield* storedId(id)
  const entry = space.delayed.list().find((each) => each.id === stored)
  if (entry === undefined) return yield* Effect.fail(unknown(id))
  const view: DelayedView = { ...summaryOf(entry, yield* idSuffix), ...messageContent(entry.message) }
  return ok(view)
})

const cancelDelayed = Effect.gen(function* () {
  const tenantId = yield* tenant
  const space = yield* spaceOf(yield* Messaging, tenantId)
  const id = yield* pathPart("id")
  if (!space.delayed.cancel(yield* storedId(id))) return yield* Effect.fail(unknown(id))
  yield* audited(tenantId, "delayed-cancel", id)
  return done
})

export const router = HttpRouter.empty.pipe(
  HttpRouter.get("/delayed", listDelayed),
  HttpRouter.get("/delayed/:id", showDelayed),
  HttpRouter.del("/delayed/:id", cancelDelayed)
)

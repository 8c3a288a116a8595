/**
 * `/delayed`: messages that are published later.
 */
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { deniesTopic } from "@effectmq/security/Authorizer"
import { spacesOf } from "../http/AdminRequest.js"
import type { DelayedSummary, DelayedView } from "@effectmq/schemas/admin/Messages"
import { type Delayed, type DelayedEntry, exchangeTopic } from "@effectmq/messaging/delayed/Delayed"
import { Messaging } from "@effectmq/messaging/Messaging"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import { filterError, matchesFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import type { DelayedQuery } from "@effectmq/schemas/admin/Queries"
import { compareDelayed, delayedPositionOf } from "../http/ListOrder.js"
import { audited, badRequest, done, notFound, ok, pathPart, tenant } from "../http/AdminRequest.js"
import { checkMayRead, checkNotDenied } from "../callers/CallerRights.js"
import { handle } from "../http/handle.js"
import { messageContent, messageSummary } from "./RetainedResource.js"

interface Found {
  readonly delayed: Delayed
  readonly entry: DelayedEntry
  readonly suffix: string
}

/** Each shard group of a cluster counts its ids by itself, so there they end with the group's. */
const storesOf = (tenantId: string) =>
  Effect.map(
    Effect.flatMap(Messaging, (messaging) => spacesOf(messaging, tenantId)),
    (spaces) => spaces.map(({ delayed, peers }) => ({ delayed, suffix: peers === undefined ? "" : `@${peers.nodeId}` }))
  )

const positionOf = ({ entry: { dueMs, id }, suffix }: Found) => ({ dueMs, id: id + suffix })

/** The first `count` wanted messages to fall due. At most twice as many are held and sorted at a time. */
const soonestIn = ({ after, filter, tenant: tenantId }: typeof DelayedQuery.Type, count: number) =>
  Effect.gen(function* () {
    const found: Array<Found> = []
    const last = after === undefined ? undefined : delayedPositionOf(after)
    let dueMsMax = Number.POSITIVE_INFINITY
    const cut = () => found.sort((left, right) => compareDelayed(positionOf(left), positionOf(right))).splice(count)
    for (const { delayed, suffix } of yield* storesOf(tenantId)) {
      yield* visitInSteps("admin.delayed", delayed.entries(), (entry) => {
        if (entry.dueMs > dueMsMax || (filter !== undefined && !matchesFilter(filter, entry.message.topic))) return
        const one = { delayed, entry, suffix }
        if ((last !== undefined && compareDelayed(positionOf(one), last) <= 0) || found.push(one) < 2 * count) return
        dueMsMax = cut()[0]?.entry.dueMs ?? dueMsMax
      })
    }
    cut()
    return found
  })

const summaryOf = ({ delayed, entry: { dueMs, id, message, scheduling }, suffix }: Found): DelayedSummary => {
  const summary = messageSummary(message)
  const publishedAtMs = scheduling?.receivedAtMs ?? summary.publishedAtMs
  return { id: id + suffix, dueMs, blockedBy: delayed.blockedBy(id), ...summary, publishedAtMs }
}

const listDelayed = handle(coreRoutes, "GET /delayed", function* (request) {
  const wished = yield* request.query()
  const problem = wished.filter === undefined ? undefined : filterError(wished.filter, { lengthMax: 65_535, levelsMax: 65_535 })
  if (problem !== undefined) return yield* badRequest(`${wished.filter} is not a valid topic filter: ${problem}`)
  const entries = yield* soonestIn(wished, wished.limit + 1)
  return ok({
    messages: entries.slice(0, wished.limit).map(summaryOf),
    more: entries.length > wished.limit
  })
})

const named = Effect.gen(function* () {
  const id = yield* pathPart("id")
  const [found] = (yield* storesOf(yield* tenant))
    .flatMap(({ delayed, suffix }) => {
      const entry = delayed.get(id) ?? (id.endsWith(suffix) ? delayed.get(id.slice(0, id.length - suffix.length)) : undefined)
      return entry === undefined ? [] : [{ delayed, entry, suffix }]
    })
    .sort((left, right) => left.entry.dueMs - right.entry.dueMs)
  return found ?? (yield* Effect.fail(unknown(id)))
})

const unknown = (id: string) => notFound(`delayed message ${id} not found`)

const showDelayed = handle(coreRoutes, "GET /delayed/:id", function* () {
  const found = yield* named
  const { entry } = found
  const { topic } = entry.message
  // Which queues the message of a delayed exchange is for is not known before it is due.
  const what = topic === exchangeTopic ? "the messages of delayed exchanges" : `the topic ${topic}`
  yield* checkMayRead(yield* tenant, what, (permissions) => topic !== exchangeTopic && permissions.subscribe(topic))
  const view: DelayedView = { ...summaryOf(found), ...messageContent(entry.message) }
  return ok(view)
})

const cancelDelayed = handle(coreRoutes, "DELETE /delayed/:id", function* (request) {
  const tenantId = yield* tenant
  const { delayed, entry } = yield* named
  const { id } = request.params
  const { topic } = entry.message
  yield* checkNotDenied(tenantId, `cancel a message for ${topic}`, (permissions) => deniesTopic(permissions, "publish", topic))
  if (!delayed.cancel(entry.id)) return yield* Effect.fail(unknown(id))
  yield* audited(tenantId, "delayed-cancel", id)
  return done
})

export const handlers = [listDelayed, showDelayed, cancelDelayed]

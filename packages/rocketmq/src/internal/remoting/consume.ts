/**
 * Pulls and offsets. Push consumers pull too, and wait here at the end of a queue.
 */
import { endsOnly, placeOf } from "@effectmq/messaging/consumers/ConsumerPorts"
import { pollMsMax } from "@effectmq/messaging/consumers/Consumers"
import { filterTurn, visitRecords } from "@effectmq/messaging/consumers/LogRecord"
import * as Effect from "effect/Effect"
import type { Outgoing } from "../codec/Command.js"
import { type Delivered, encodeMessages, locatorOf } from "../codec/WireMessage.js"
import { filterOf, filterText } from "../core/Filter.js"
import { fromRecord, identified } from "../core/Message.js"
import { groupOfRetryTopic } from "../core/names.js"
import { refuse } from "../core/Refusal.js"
import { checkPartition, checkRead } from "../Topics.js"
import { type Handler, type Request, responseCode, success } from "./Request.js"

const pullFlag = { commits: 1, waits: 2, hasFilter: 4 } as const
const messagesMax = 1024
const answerBytesMax = 1024 * 1024
/** Read at once for a filter, which may match little. */
const filteredBytes = 256 * 1024

const queueOf = (request: Request) => {
  const topic = request.broker.topics.readable(request.client, request.text("topic"))
  return { topic, place: placeOf(topic, checkPartition(topic, request.integer("queueId"))) }
}

const groupOf = (request: Request): string => request.client.group(request.text("consumerGroup"))

const withOffset = (offset: number): Outgoing => ({ ...success, fields: { offset: String(offset) } })

/** Clients compare tags again, so until the heartbeat with the current filter has come they can be given everything. */
const subscribedFilter = (request: Request, flags: number, group: string): string => {
  const type = request.optional("expressionType") || "TAG"
  if ((flags & pullFlag.hasFilter) !== 0) return filterText(type, request.optional("subscription") ?? "")
  const known = request.session.subscriptions.get(request.client)?.get(`${group}/${request.text("topic")}`)
  if (known !== undefined && known.version >= request.integer("subVersion", 0)) return known.filter
  return type === "TAG" ? "" : refuse("noSubscription", "no heartbeat has brought this subscription yet")
}

export const pull: Handler = (request) => {
  const { broker, client, session } = request
  const group = groupOf(request)
  const { place, topic } = queueOf(request)
  const flags = request.integer("sysFlag", 0)
  const subscribed = subscribedFilter(request, flags, group)
  const filter = filterOf(subscribed)
  const from = request.integer("queueOffset")
  const countMax = Math.max(1, Math.min(messagesMax, request.integer("maxMsgNums")))
  const waitMs = (flags & pullFlag.waits) === 0 ? 0 : Math.min(pollMsMax, request.integer("suspendTimeoutMillis", 0))
  const committed = (flags & pullFlag.commits) === 0 ? -1 : request.integer("commitOffset")
  if (committed >= 0) {
    // The client commits again every few seconds.
    broker.run(
      () => broker.consumers.Commit({ ...place, group, offset: committed, isLazy: true }),
      () => undefined
    )
  }
  const bytesMax = Math.min(answerBytesMax, Math.max(filter === undefined ? 0 : filteredBytes, countMax * session.messageBytes))

  return Effect.map(broker.consumers.Read({ ...place, from, bytesMax, waitMs }), (read) => {
    // Rights may have changed while it waited.
    checkRead(client, broker.topics.find(client.tenant, topic.name) ?? topic)
    client.group(group)
    const { endOffset, startOffset } = read
    const answer = (code: number, next: number, body?: Buffer): Outgoing => ({
      code,
      fields: {
        suggestWhichBrokerId: "0",
        nextBeginOffset: String(next),
        minOffset: String(startOffset),
        maxOffset: String(endOffset)
      },
      body
    })
    if (read.nextOffset === from) {
      const nearest = Math.max(startOffset, Math.min(endOffset, from))
      return answer(nearest === from ? responseCode.noMessage : responseCode.offsetMoved, nearest)
    }
    const { partition, topicId } = place
    const isRetry = groupOfRetryTopic(topic.name) === group
    const found: Array<Delivered> = []
    let sizeBytes = 0
    let passed = from
    const mayFilterOn = filterTurn(subscribed)
    const isAll = visitRecords(read.batches, from, (record, offset) => {
      passed = offset + 1
      const message = identified(fromRecord(record), topicId, partition, offset)
      if (filter?.(message.properties) === false) return mayFilterOn(record)
      broker.topics.checkRetry(client, "subscribe", topic, message)
      found.push({ message, partition, offset, storedMs: record.timestampMs, locator: locatorOf(isRetry, partition, offset) })
      sizeBytes += message.body.length
      return found.length < countMax && sizeBytes < answerBytesMax && mayFilterOn(record)
    })
    const nextOffset = isAll ? read.nextOffset : passed
    if (found.length === 0) return answer(responseCode.noMatch, nextOffset)
    const body = encodeMessages(request.text("topic"), session.storeHost, found)
    session.messageBytes = Math.ceil(body.length / found.length)
    broker.delivered.value += found.length
    return answer(responseCode.success, nextOffset, body)
  })
}

export const commitOffset: Handler = (request) => {
  const offset = request.integer("commitOffset")
  if (offset < 0) refuse("invalid", "an offset cannot be negative")
  return Effect.as(
    request.broker.consumers.Commit({ ...queueOf(request).place, group: groupOf(request), offset, isLazy: false }),
    success
  )
}

export const groupOffset: Handler = (request) =>
  Effect.gen(function* () {
    const { consumers, rules } = request.broker
    const { place } = queueOf(request)
    const offset = yield* consumers.Position({ ...place, group: groupOf(request) })
    if (offset >= 0) return withOffset(offset)
    const mayBeginAtZero = request.optional("setZeroIfNotFound") !== "false"
    if (mayBeginAtZero && rules.firstOffset(yield* consumers.Read({ ...place, ...endsOnly })) === 0) return withOffset(0)
    return { code: responseCode.noOffset, remark: "the group has no offset in this queue" }
  })

export const queueEnd =
  (end: "startOffset" | "endOffset"): Handler =>
  (request) =>
    Effect.map(request.broker.consumers.Read({ ...queueOf(request).place, ...endsOnly }), (ends) => withOffset(ends[end]))

export const offsetAtTime: Handler = (request) =>
  Effect.map(request.broker.consumers.OffsetAt({ ...queueOf(request).place, timeMs: request.integer("timestamp") }), withOffset)

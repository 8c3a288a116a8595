/**
 * `/connector-dead-letters/:name/resend`. It runs on the node that has the partition, to which the other nodes pass the request on.
 *
 * Invariant: a dead letter is removed only after the target has taken it, or after it has been stored again. Only the connector's own
 * dead-letter topic is trimmed, because other jobs and consumers may use a topic that the connector names.
 */
import { AdminError, audited, badRequest, notFound, ok } from "@effectmq/admin/http/AdminRequest"
import { handle } from "@effectmq/admin/http/handle"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { activeMirrorOf } from "@effectmq/metadata/core/image/MirroredTopics"
import { Metadata } from "@effectmq/metadata/Metadata"
import { notAllSent } from "@effectmq/schemas/admin/AdminError"
import { ruleRoutes } from "@effectmq/schemas/admin/routes/ruleRoutes"
import { connectors, ownDeadLetterTopicOf } from "@effectmq/schemas/metadata/Connector"
import { decodedSizeOf, TopicReader } from "@effectmq/topics/TopicReader"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as Effect from "effect/Effect"
import { Outage, outageOf } from "../Connector.js"
import { NodeRules } from "../engine/NodeRules.js"
import { lacksParts } from "../jobs/deadLetterParts.js"
import { named } from "./jobs.js"

/** No further batch begins after this time. */
const workMs = 3000
/** Another node waits ten seconds for the answer. */
const answerMsMax = 8000

/** The search for the other parts of a large dead letter ends after so many further records or bytes. */
const searchLimits = { records: 32, bytes: 64 * 1024 * 1024 }

/** Reads a batch, and then the missing parts of its dead letters. */
const readBatch = Effect.fnUntraced(function* (reader: TopicReader, from: number, end: number, recordsMax: number) {
  const first = yield* reader.read(from, { recordsMax })
  const records = first.records.filter(({ offset }) => offset < end)
  let { nextOffset } = first
  const hasRoom = () => records.reduce((sum, record) => sum + decodedSizeOf(record), 0) < searchLimits.bytes
  for (let reads = 0; reads < searchLimits.records && nextOffset < end && lacksParts(records) && hasRoom(); reads++) {
    const further = yield* reader.read(nextOffset, { recordsMax: 1 })
    records.push(...further.records.filter(({ offset }) => offset < end))
    nextOffset = further.nextOffset
  }
  return { records, nextOffset: Math.min(end, nextOffset) }
})

const conflict = (message: string) => new AdminError({ status: 409, error: "Conflict", message })

const unavailable = (cause: string) =>
  new AdminError({ status: 503, error: "Unavailable", message: `${cause}. The dead letters that were not sent are kept` })

export const resendDeadLetters = handle(ruleRoutes, "POST /connector-dead-letters/:name/resend", function* (request) {
  const { beforeOffset, fromOffset = 0, partition } = yield* request.body()
  const { name, tenant, value } = yield* named(connectors)
  const { deadLetterTopic = ownDeadLetterTopicOf(name), isPaused, type } = value.options
  const image = (yield* Metadata).image()
  const topic = topicOf(image, tenant, deadLetterTopic)
  if (topic === undefined || type === "parquet") return yield* conflict(`the connector ${name} has no dead letters`)
  if (isPaused === true) return yield* conflict(`the connector ${name} is paused: resume it first`)
  if (activeMirrorOf(image, topic) !== undefined)
    return yield* conflict(`${topic.name} is read-only until its mirror is promoted`)
  if (partition >= topic.partitions) return yield* badRequest(`the topic ${topic.name} has no partition ${partition}`)
  const engine = yield* (yield* NodeRules).load
  const localShard = engine.localShardOf(topic, partition)
  if (localShard === undefined)
    return yield* notFound(`partition ${partition} of ${topic.name} has no leader at the moment: try again`)

  const isOwn = topic.name === ownDeadLetterTopicOf(name)
  const counts = { sent: 0, rejected: 0, kept: 0, skipped: 0 }
  const resendAll = Effect.gen(function* () {
    const shard = yield* Effect.mapError(localShard, outageOf)
    if (shard === undefined) return beforeOffset
    const resend = yield* engine.openResending(tenant, name, { topic, isTrimmed: isOwn, counts })
    const reader = new TopicReader(topic, partition, shard)
    const [end, untilMs] = [Math.min(beforeOffset, shard.committedOffset()), performance.now() + workMs]
    // A trim removes all earlier records, so none of them may be passed over.
    let offset = Math.max(isOwn ? 0 : fromOffset, shard.startOffset())
    while (offset < end && performance.now() < untilMs) {
      const read = yield* Effect.mapError(readBatch(reader, offset, end, resend.recordsMax), outageOf)
      if (read.nextOffset === offset) return yield* Effect.fail(new Outage(`${topic.name} has an open transaction`))
      yield* resend.send(read.records)
      offset = read.nextOffset
      if (isOwn) yield* Effect.mapError(shard.trim(offset), outageOf)
    }
    return offset < end ? offset : beforeOffset
  })
  const nextOffset = yield* Effect.scoped(resendAll).pipe(
    Effect.mapError(({ message }) => unavailable(message)),
    Effect.timeoutOrElse({ duration: answerMsMax, orElse: () => unavailable("the target does not answer in time") }),
    Effect.ensuring(Effect.suspend(() => audited(tenant, "connector-resend", name, `${counts.sent} messages`)))
  )
  if (counts.skipped === 0) return ok({ ...counts, nextOffset })
  const message = `${counts.skipped} of the connector's records cannot be sent again, and stay in ${topic.name}`
  return HttpServerResponse.setStatus(ok({ ...counts, nextOffset, error: notAllSent, message }), 409)
})

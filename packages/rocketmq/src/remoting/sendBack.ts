/**
 * A consumer sends back a message on which it has failed. The message goes to the group's retry topic, or becomes a dead letter.
 */
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { placeOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import { type LogRecord, recordAt } from "@effectmq/topics/LogRecord"
import * as Effect from "effect/Effect"
import { checkPartition, checkRead, mayRead } from "../broker/Topics.js"
import { parseLocator, tagOfTopic } from "../codec/WireMessage.js"
import { deadLetterIdOf } from "../consumers/deadLetterIdOf.js"
import { delayMsOfLevel, fromRecord, identified, toRecord } from "../core/Message.js"
import { clientName, groupOfRetryTopic, retryTopicOf } from "../core/names.js"
import { refuse } from "../core/Refusal.js"
import { retriesMaxOf } from "./produce.js"
import { type Handler, type Request, success } from "./Request.js"

type Located = ReturnType<typeof parseLocator>

/** Clients wait five seconds for the answer to a send-back. */
const describeMsMax = 1000

/** Undefined while the group's coordinator is down. */
const cursorsOf = ({ broker, client }: Request, group: string) => {
  const described = Effect.timeout(broker.consumers.Describe({ tenant: client.tenant, group }), describeMsMax)
  return Effect.orElseSucceed(
    Effect.map(described, ({ cursors }) => cursors),
    () => undefined
  )
}

/** The topics that may have the message. The field `originTopic` is optional, and older C++ clients omit it. */
const originsOf = (request: Request, group: string, { isRetry, partition, topicTag }: Located) =>
  Effect.gen(function* () {
    const { broker, client } = request
    const named = isRetry ? retryTopicOf(group) : request.optional("originTopic")
    if (named) return [broker.topics.readable(client, named)]
    const mayBeOrigin = (topic: Topic): boolean =>
      (topicTag === undefined || tagOfTopic(topic) === topicTag) &&
      partition < topic.partitions &&
      groupOfRetryTopic(topic.name) !== group &&
      mayRead(client, topic)
    const among = (used: ReadonlyArray<{ readonly topic: string }> = []): ReadonlyArray<Topic> =>
      [...new Set(used.flatMap(({ topic }) => broker.topics.find(client.tenant, topic) ?? []))].filter(mayBeOrigin)
    let origins = among(client.consumptions.get(group)?.subscriptions)
    // A new connection has had no heartbeat yet, and a new group has no offsets either.
    if (origins.length === 0) origins = among(yield* cursorsOf(request, group))
    if (origins.length > 0 || topicTag === undefined) return origins.map((topic) => checkRead(client, topic))
    const tagged = broker.topics.all(client.tenant).filter(mayBeOrigin)
    return tagged.length === 1 ? tagged : []
  })

const retry = (request: Request, group: string, topic: Topic, { isRetry, offset, partition }: Located, record: LogRecord) =>
  Effect.gen(function* () {
    const { broker, client } = request
    const message = identified(fromRecord(record), topic.topicId, partition, offset)
    broker.topics.checkRetry(client, "subscribe", topic, message)
    const { properties } = message
    if (!isRetry) properties.set("RETRY_TOPIC", clientName(topic.name))
    if (!properties.has("ORIGIN_MESSAGE_ID")) properties.set("ORIGIN_MESSAGE_ID", properties.get("UNIQ_KEY") ?? "")
    const level = request.integer("delayLevel", 0) || 3 + message.retries
    const isGivenUp = level < 0 || message.retries >= retriesMaxOf(request, "maxReconsumeTimes", group)
    message.retries++
    const nowMs = agreedNowMs()
    const again = toRecord(message, nowMs)
    if (isGivenUp) {
      // Without the group's pass, a repeat cannot be told from a record that the group reads again after a reset.
      // While the group's coordinator is down, the dead letter is therefore stored without a source id.
      const cursors = yield* cursorsOf(request, group)
      const pass = cursors?.find((one) => one.topicId === topic.topicId && one.partition === partition)?.pass
      const sourceId = pass === undefined ? undefined : deadLetterIdOf(topic, { partition, offset, pass }, record)
      yield* broker.rules.deadLetter(topic, group, again, sourceId)
    } else {
      const target = yield* broker.topics.ensure(client.tenant, retryTopicOf(group))
      yield* broker.sender.hold(client, target, 0, again, nowMs + delayMsOfLevel(level))
    }
  })

/** Clients commit the offset even after a refusal. So if the id fits several of the group's topics, the message of each is retried. */
export const sendBack: Handler = (request) =>
  Effect.gen(function* () {
    const group = request.client.group(request.text("group"))
    const located = parseLocator(request.text("offset"))
    const { offset, partition } = located
    const origins = yield* originsOf(request, group, located)
    if (origins.length === 0) refuse("invalid", `no topic of the group ${group} has the message, and originTopic is missing`)
    let isFound = false
    for (const topic of origins) {
      const place = placeOf(topic, checkPartition(topic, partition))
      const { batches } = yield* request.broker.consumers.Read({ ...place, from: offset, bytesMax: 1, waitMs: 0 })
      const record = recordAt(batches, offset)
      if (record === undefined) continue
      isFound = true
      yield* retry(request, group, topic, located, record)
    }
    return isFound ? success : refuse("invalid", `queue ${partition} of ${origins[0].name} has no offset ${offset}`)
  })

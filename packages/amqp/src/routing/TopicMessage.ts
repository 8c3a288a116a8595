/**
 * One message in the words of both worlds: as exchanges and queues have it, and as the topics that all protocols share do.
 *
 * `a/b` is `a.b`, `+` is `*`. QoS 1 is delivery mode 2, an expiry in seconds is an expiration in ms.
 */
import { Message } from "@effectmq/messaging/messages/Message"
import { headersOfProperties, propertiesOfHeaders } from "@effectmq/messaging/messages/MessageHeaders"
import { sourceIdOfMessage } from "@effectmq/messaging/messages/sourceIdOfMessage"
import { keyOfTopic, topicOfKey, sharedExchange } from "@effectmq/schemas/RoutingKey"
import { type AmqpMessage, framedMessage } from "../messages/AmqpMessage.js"
import { readProperties, writeProperties } from "../codec/ContentHeader.js"
import { fromHeaders, toHeaders } from "../messages/PropertyHeaders.js"
import { as091 } from "../messages/Formats.js"

/** The header in which RabbitMQ has MQTT's Response Topic, as a routing key. */
const replyTopicHeader = "x-reply-to-topic"

/** A message that came from MQTT still has the topic in `reply-to`, with its dots. */
const responseTopicOf = (key: string, replyTo: string | undefined): string =>
  replyTo?.includes("/") === true && keyOfTopic(replyTo) === key ? replyTo : topicOfKey(key)

/**
 * Returns undefined if the routing key is no topic that a client may publish to. `target` says where publishes to a topic go, and
 * `earlierTopics` are the topics of the message's earlier copies.
 */
export const toTopicMessage = (
  message: AmqpMessage,
  publisher: string,
  target: (topic: string) => string | undefined = (topic) => topic,
  earlierTopics?: ReadonlyArray<string>
): Message | undefined => {
  const named = topicOfKey(message.routingKey)
  if (named === "" || /[+#\u0000]/.test(named) || named.startsWith("$")) return undefined
  const topic = target(named)
  if (topic === undefined) return undefined
  const { bodyEnd, bodyStart, bytes, expirationMs, persistent, publishedAtMs, properties: encoded } = as091(message)
  const given = readProperties(encoded)
  const replyTopic = given.headers?.get(replyTopicHeader)
  const headers = toHeaders(
    replyTopic?.type === "S" ? { ...given, replyTo: responseTopicOf(replyTopic.value, given.replyTo) } : given
  )
  const properties = headers.length === 0 ? undefined : propertiesOfHeaders(headers, bytes.subarray(bodyStart, bodyEnd))
  const shared = new Message(
    topic,
    bytes,
    bodyStart,
    bodyEnd,
    persistent ? 1 : 0,
    false,
    earlierTopics === undefined ? properties : { ...properties, earlierTopics },
    publishedAtMs,
    expirationMs < 0 ? 0 : publishedAtMs + expirationMs,
    publisher,
    undefined
  )
  shared.sourceId = message.sourceId
  return shared
}

const noHeaders: ReadonlyArray<never> = []

const propertiesOf = (message: Message, expirationMs: number): Buffer => {
  const given = message.properties
  const replyTopic =
    given?.responseTopic === undefined ? [] : [{ name: replyTopicHeader, value: keyOfTopic(given.responseTopic) }]
  const headers = given === undefined ? noHeaders : [...headersOfProperties(given), ...replyTopic]
  return writeProperties({
    deliveryMode: message.qos > 0 ? 2 : 1,
    expiration: expirationMs < 0 ? undefined : String(expirationMs),
    // A record of a bound topic has no publisher.
    ...fromHeaders(headers, message.publisher === "" ? undefined : message)
  })
}

/** The last message without properties and expiry. The messages of one read or one batch have the same AMQP properties. */
let lastPlain: (Pick<Message, "publisher" | "publishedAtMs" | "qos"> & { readonly properties: Buffer }) | undefined

const plainPropertiesOf = (message: Message): Buffer => {
  const { publishedAtMs, publisher, qos } = message
  if (lastPlain?.publishedAtMs !== publishedAtMs || lastPlain.publisher !== publisher || lastPlain.qos !== qos)
    lastPlain = { publisher, publishedAtMs, qos, properties: propertiesOf(message, -1) }
  return lastPlain.properties
}

export const fromTopicMessage = (message: Message, nowMs: number): AmqpMessage => {
  const expirationMs = message.expiresAtMs === 0 ? -1 : Math.max(0, message.remainingMs(nowMs))
  const isPlain = message.properties === undefined && expirationMs < 0
  const properties = isPlain ? plainPropertiesOf(message) : propertiesOf(message, expirationMs)
  const facts = { persistent: message.qos > 0, priority: -1, expirationMs, publishedAtMs: nowMs }
  const taken = framedMessage(sharedExchange, keyOfTopic(message.topic), properties, message.payload, facts, Buffer.allocUnsafe)
  taken.sourceId = sourceIdOfMessage(message)
  return taken
}

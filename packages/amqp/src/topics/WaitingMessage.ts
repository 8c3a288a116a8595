/**
 * An AMQP message in the form in which the tenant's delayed delivery keeps it.
 */
import { isSourceId, type SourceId } from "@effectmq/eventsource/deduplication/SourceId"
import { exchangeTopic as delayedTopic, exchangePublisher as self } from "@effectmq/messaging/delayed/Delayed"
import { Message } from "@effectmq/messaging/messages/Message"
import { sourceIdOfMessage } from "@effectmq/messaging/messages/sourceIdOfMessage"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import type { Binder } from "@effectmq/schemas/metadata/AmqpDefinition"
import type { Codec } from "effect/Schema"
import { type AmqpMessage, framedMessage } from "../messages/AmqpMessage.js"
import { shortened } from "../codec/FieldTable.js"
import { encodeDelayed } from "../messages/DelayedMessage.js"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"

/** The user property of a waiting message that names a key under which it may not enter `amq.topic`. */
export const deniedKey = "denied-key"

/** The user property of a waiting message that names a queue which was full. Where there is one, it goes to those alone. */
export const fullQueue = "full-queue"

/** The user property of a waiting message whose dead letter could not be stored: a `Diverted` as JSON. */
export const divertedAt = "diverted-at"

/** The user property of a waiting message that names its publisher: a `Binder` as JSON. */
export const publishedBy = "published-by"

/** The user property of a waiting message that holds the source id which it came with, in hexadecimal. */
const sourceIdName = "source-id"

export const withKey = (message: AmqpMessage, key: string): AmqpMessage =>
  key === message.routingKey ? message : framedMessage(message.exchange, key, message.properties, message.body, message)

/** As the delayed delivery keeps it, with a user property `name` for each of the values. */
export const toWaiting = (
  exchange: string,
  message: AmqpMessage,
  name: string,
  values: ReadonlyArray<string>,
  nowMs: number,
  actor?: Binder
): Message => {
  // An MQTT topic may be longer than a routing key; a delivery cuts it in the same way.
  const kept = exchange === sharedExchange ? withKey(message, shortened(message.routingKey)) : message
  const payload = encodeDelayed(exchange, kept)
  const userProperties = values.map((value) => [name, value] as const)
  if (actor !== undefined) userProperties.push([publishedBy, JSON.stringify(actor)])
  if (message.sourceId !== undefined) userProperties.push([sourceIdName, Buffer.from(message.sourceId, "latin1").toString("hex")])
  const properties = userProperties.length === 0 ? undefined : { userProperties }
  return new Message(delayedTopic, payload, 0, payload.length, 1, false, properties, nowMs, 0, self, undefined)
}

export const valuesOf = ({ properties }: Message, wanted: string): ReadonlyArray<string> =>
  properties?.userProperties?.flatMap(([name, value]) => (name === wanted ? [value] : [])) ?? []

export const jsonOf = <A>(waiting: Message, name: string, schema: Codec<A>): A | undefined =>
  valuesOf(waiting, name).map((text) => parseChecked(schema, text))[0]

/** A message that came with a source id keeps it. It may be waiting twice, or may have reached its queue meanwhile. */
export const sourceIdOfWaiting = (waiting: Message): SourceId | undefined => {
  const given = Buffer.from(valuesOf(waiting, sourceIdName)[0] ?? "", "hex").toString("latin1")
  return isSourceId(given) ? given : sourceIdOfMessage(waiting)
}

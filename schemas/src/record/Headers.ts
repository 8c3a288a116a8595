/**
 * The one vocabulary of record headers, so that a message reads naturally whatever protocol brought it. All values are UTF-8
 * text unless the table says bytes.
 *
 * | name           | value                                             | MQTT 5                   | AMQP           |
 * | -------------- | ------------------------------------------------- | ------------------------ | -------------- |
 * | content-type   | media type                                        | Content Type             | content-type   |
 * | reply-to       | where an answer goes                              | Response Topic           | reply-to       |
 * | correlation-id | bytes                                             | Correlation Data         | correlation-id |
 * | message-id     | the publisher's id of the message                 |                          | message-id     |
 * | payload-format | `1`: the value is UTF-8 text                      | Payload Format Indicator |                |
 * | expiry         | decimal ms since 1970 past which it is void       | Message Expiry Interval  | expiration     |
 * | emq-qos        | `0`, `1`, `2`: as published                       | QoS                      | delivery-mode  |
 * | emq-retain     | `1`: published with the retain flag               | RETAIN                   |                |
 * | emq-publisher  | client id of the publisher                        |                          | app-id         |
 * | emq-origin     | idempotency tag of the publish                    |                          |                |
 * | emq-source     | in the broker's own logs: the source id of a message that the broker passes on, 16 bytes | | |
 * | emq-topic      | MQTT topic, where the key is something else       | Topic Name               | routing key    |
 * | emq-user       | of a message that waits: who published it, empty: nobody in particular |     |                |
 * | emq-received   | of a message that waits: decimal ms since 1970 at which it came        |     |                |
 * | emq-shared     | JSON: per shared group with members in several shard groups, `name/filter`, the shard group that it went to | | |
 * | emq-to         | in the MQTT log: the shard groups that get the message from it; after `!` in a copy that is only for them | | |
 * | emq-earlier    | in the broker's own logs, repeated: a topic under which the same AMQP message was published before | | |
 *
 * Every other header is the user's own, in the order given, names repeated where the user repeats them. A user's name that reads like
 * one of these, begins with `emq-` or begins with `user.` is stored with `user.` before it, so no user can forge the broker's.
 */
export const headerName = {
  contentType: "content-type",
  replyTo: "reply-to",
  correlationId: "correlation-id",
  messageId: "message-id",
  payloadFormat: "payload-format",
  expiry: "expiry",
  qos: "emq-qos",
  retain: "emq-retain",
  publisher: "emq-publisher",
  origin: "emq-origin",
  source: "emq-source",
  topic: "emq-topic",
  user: "emq-user",
  received: "emq-received",
  external: "emq-external",
  shared: "emq-shared",
  destinations: "emq-to",
  earlierTopic: "emq-earlier"
} as const

/** In the broker's own logs: before the name of a header as it was published, where the others hold the form for MQTT. */
export const originalPrefix = "emq-original."

const userPrefix = "user."
const internalPrefix = "emq-"
const reserved: ReadonlySet<string> = new Set(Object.values(headerName))

/** True for names that carry the broker's meaning, known or kept for later. */
export const isReservedHeader = (name: string): boolean => reserved.has(name) || name.startsWith(internalPrefix)

/** The stored name of a user's header. */
export const userHeaderToStored = (name: string): string =>
  isReservedHeader(name) || name.startsWith(userPrefix) ? userPrefix + name : name

/** The user's name of a stored header; undefined where the header is the broker's own. */
export const userHeaderFromStored = (stored: string): string | undefined =>
  stored.startsWith(userPrefix) ? stored.slice(userPrefix.length) : isReservedHeader(stored) ? undefined : stored

/** The standard headers that a request, a rule or an interceptor may set. Their other headers are user headers. */
export const settableHeaders: ReadonlySet<string> = new Set([
  headerName.contentType,
  headerName.replyTo,
  headerName.correlationId,
  headerName.messageId
])

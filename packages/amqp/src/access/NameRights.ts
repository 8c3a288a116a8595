/**
 * Rights by names and keys, and on the topics that `amq.topic` and streams share with other protocols.
 */
import type { ForeignTopic } from "@effectmq/queues/Queue"
import { holdsCopies } from "@effectmq/schemas/ReservedTopics"
import { deniesTopic, judgesNames, mayUseName, type Permissions, type Subject } from "@effectmq/security/Authorizer"
import type { PublisherRights } from "../routing/Router.js"
import type { Binder } from "../exchanges/Binding.js"
import { sharedExchange, filterOfKey, topicOfKey } from "@effectmq/schemas/RoutingKey"
import { streamTopicOf } from "@effectmq/metadata/core/placement/withStreams"

/** What a client may do with exchanges and queues, by their names, and with the topics of a topic exchange. */
export interface NameRights extends PublisherRights {
  /** The name is that of a queue, unless `kind` says otherwise. */
  configure(name: string, kind?: "queue" | "exchange"): boolean
  write(name: string, kind?: "queue" | "exchange"): boolean
  read(name: string, kind?: "queue" | "exchange"): boolean
  /** As in `Permissions`. */
  readonly learn?: ((check: (lacksAnswer?: () => boolean) => void) => Promise<boolean> | undefined) | undefined
  /** May it publish with this routing key to a topic exchange? */
  writeTopic(exchange: string, routingKey: string): boolean
  /** Present if a publish to the default exchange needs a right to each queue that it names. */
  writeQueue?(name: string): boolean
  /** May it bind with this key to a topic exchange? */
  readTopic(exchange: string, routingKey: string): boolean
  /** Whether `writeKey` can refuse anything for now. */
  limitsKeys(): boolean
  /** By the rules for keys. They hold at the topic exchange that a client names, not at those behind it. */
  writeKey(exchange: string, routingKey: string): boolean
  readKey(exchange: string, bindingKey: string): boolean
  /** May it read the topic of this name, or one bound to this filter, as a Kafka client would? */
  readStream(topic: string): boolean
  /** Of a topic that was created for its stream: false if a rule denies it in particular. */
  readOwnStream(topic: string): boolean
  /** May it read or write the topic that a stream of this name creates? */
  seeOwnStream(queue: string, isNew?: boolean): boolean
  /** May it read or write the topic? */
  seeStream(topic: ForeignTopic): boolean
}

/** Stands for the publisher of a dead letter, who is not stored with it. */
export const unknownPublisher = (tenant: string): Subject => ({
  principal: { tenant, user: "amq.dead-letters", superuser: false },
  clientId: "",
  address: "",
  isAnybody: true
})

/** `actor`: the user, for messages that are routed later. */
export const nameRights = (
  permissions: Permissions,
  rewritten: (topic: string) => string,
  actor?: () => Binder | undefined
): NameRights => {
  // Where names are judged as topics, the key decides at the two exchanges whose keys name a queue or a topic.
  const byName = judgesNames(permissions)
  /** Queues get a message under its key, other protocols under the topic that this is rewritten to. */
  const mayWrite = (asked: Pick<Permissions, "publish">, exchange: string, routingKey: string): boolean => {
    if (exchange !== sharedExchange) return true
    const topic = topicOfKey(routingKey)
    const target = rewritten(topic)
    return asked.publish(topic, false) && (target === topic || asked.publish(target, false))
  }
  return {
    actor,
    learn: permissions.learn?.bind(permissions),
    configure: (name, kind) => mayUseName(permissions, "configure", name, kind),
    write: (name, kind) =>
      (!byName && (name === "" || name === sharedExchange)) || mayUseName(permissions, "publish", name, kind),
    read: (name, kind) => (!byName && name === sharedExchange) || mayUseName(permissions, "subscribe", name, kind),
    ...(!byName && { writeQueue: (name: string) => permissions.publish(name, false) }),
    writeTopic: (exchange, routingKey) => mayWrite(permissions, exchange, routingKey),
    readTopic: (exchange, pattern) => exchange !== sharedExchange || permissions.subscribe(filterOfKey(pattern)),
    limitsKeys: () => permissions.limitsKeys?.() ?? permissions.key !== undefined,
    writeKey: (exchange, key) => permissions.key?.("publish", exchange, key) ?? true,
    readKey: (exchange, key) => permissions.key?.("subscribe", exchange, key) ?? true,
    writeStream: (topic, isQuiet) => ((isQuiet === true && permissions.quietly) || permissions).publish(topic, false),
    readStream: (topic) => permissions.subscribe(topic),
    // Declaring a stream first must not open, or set the retention of, a topic that the broker copies other topics' messages into.
    writeOwnStream: (topic) =>
      holdsCopies(topic) ? permissions.publish(topic, false) : !deniesTopic(permissions, "publish", topic),
    readOwnStream: (topic) => (holdsCopies(topic) ? permissions.subscribe(topic) : !deniesTopic(permissions, "subscribe", topic)),
    seeOwnStream: (queue, isNew) =>
      holdsCopies(queue)
        ? (!isNew && (permissions.quietly ?? permissions).subscribe(queue)) || permissions.publish(queue, false)
        : !deniesTopic(permissions.quietly ?? permissions, "publish", streamTopicOf(queue)) ||
          !deniesTopic(permissions, "subscribe", streamTopicOf(queue)),
    seeStream: ({ mqttFilter, name }) =>
      (mqttFilter === undefined && (permissions.quietly ?? permissions).publish(name, false)) ||
      permissions.subscribe(mqttFilter ?? name),
    quietly: { writeTopic: (exchange, routingKey) => mayWrite(permissions.quietly ?? permissions, exchange, routingKey) }
  }
}

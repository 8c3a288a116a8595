/**
 * Finds the queues for a message that comes from the shared topics, or that has waited in their delayed delivery.
 */
import type { Message } from "@effectmq/messaging/messages/Message"
import { matchesFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import type { Queue } from "@effectmq/queues/Queue"
import type { Diverted } from "@effectmq/schemas/state/DelayedState"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { Binding } from "../exchanges/Binding.js"
import type { Exchange, Route } from "../exchanges/Exchange.js"
import { type Admission, admitsQueue, findRoute, type Topology } from "../routing/Route.js"
import { sharedExchange, filterOfKey, topicOfKey } from "@effectmq/schemas/RoutingKey"
import { RoutedMessage } from "../routing/RoutedMessage.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import { deniedKey, fullQueue, valuesOf } from "./WaitingMessage.js"

/** Where a message that has waited goes, and what its readers see. */
export const routeOfDue = (
  { router, topology }: VirtualHost,
  exchange: Exchange,
  given: AmqpMessage,
  waiting: Message
): { readonly message: AmqpMessage; readonly route: Route } => {
  const names = valuesOf(waiting, fullQueue)
  if (names.length > 0) {
    const queues = names.flatMap((name) => topology.queue(name) ?? [])
    return { message: given, route: { epoch: topology.epoch, queues, isShared: false, isKept: false } }
  }
  const { message, routingKeys } = new RoutedMessage(given, given.routingKey).addressed()
  const denied = new Set(valuesOf(waiting, deniedKey))
  const route = message.hasDied
    ? router.deadLetterRoute(exchange, message, routingKeys)
    : router.forAnybody(router.allowedRoute(exchange, message, routingKeys, { writeTopic: (_, key) => !denied.has(key) }))
  return { message, route }
}

/** Where a message goes from the destination that had diverted it. One that is deleted is asked too, so that its dead letter is stored. */
export const queuesOfDiverted = (
  host: VirtualHost,
  { destination: { kind, name, queue }, topic }: Diverted,
  message: AmqpMessage,
  admission: Admission | undefined
): ReadonlyArray<Queue> => {
  if (admission?.admits(kind, name, queue) === false) return []
  if (kind === "topic") {
    const stream = queue === undefined ? undefined : host.topology.queue(queue)
    return stream !== undefined && admitsQueue(admission, stream) ? [stream] : []
  }
  const exchange = host.topology.exchange(name)
  const behind: Admission = {
    // The first has just been asked, and a binding back to `amq.topic` would lead to all that have the message.
    admits: (itsKind, itsName, itsQueue) =>
      itsKind === "exchange" && (itsName === name || itsName === sharedExchange)
        ? itsName === name
        : admission?.admits(itsKind, itsName, itsQueue) !== false
  }
  return exchange === undefined ? [] : routeOfTopic(host, topic, message, behind, exchange).queues
}

/**
 * The right to a binding was checked on its filter. Its key matches more than that: `a.b.#` the topic `a/b.c`, and `#` those below `$`.
 * A topic with a dot therefore needs a right of its own, and a first wildcard matches no topic below `$` [MQTT-4.7.2-1].
 */
export const routeOfTopic = (
  host: VirtualHost,
  topic: string,
  message: AmqpMessage,
  admission: Admission | undefined,
  exchange: Exchange = host.exchangeNamed(sharedExchange)
): Route => {
  const isPlain = !topic.includes(".") && !topic.startsWith("$")
  if (isPlain && admission === undefined) return host.route(exchange, message, message.routingKey)
  return findRoute(host.topology, exchange, new RoutedMessage(message, message.routingKey), {
    admission,
    counts: isPlain ? undefined : countsFor(host.topology, topic)
  })
}

export const countsFor =
  (topology: Topology, topic: string) =>
  (binding: Binding): boolean => {
    const filter = filterOfKey(binding.routingKey)
    return (
      matchesFilter(filter, topic) || (matchesFilter(filter, topicOfKey(topic)) && topology.mayRead?.(binding, topic) !== false)
    )
  }

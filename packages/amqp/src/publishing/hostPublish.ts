/**
 * The way of a client's message, in both versions of AMQP: the right to its exchange, the pipeline, and its queues.
 */
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { PublishTrace } from "@effectmq/messaging/pipeline/MessageTrace"
import type { Publisher } from "@effectmq/queues/Queue"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { AmqpError } from "../codec/ReplyCode.js"
import { replyAddress, replyTakerOf } from "./replies.js"
import type { Exchange } from "../exchanges/Exchange.js"
import { mayWriteTopicOf } from "../routing/Route.js"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import { mayHaveCopies, RoutedMessage } from "../routing/RoutedMessage.js"
import type { HostClient } from "../connections/HostClient.js"
import { decideMessage, type PassedMessage, passMessage, reachOf, routeTraced } from "../routing/passMessage.js"
import { checkLimit, limits } from "../limits.js"
import { indirectWork } from "@effectmq/network/budgets/ConnectionBudget"

const checkKey = ({ connection, rights }: HostClient, exchange: string, key: string): void => {
  if (!rights.writeKey(exchange, key)) throw connection.refused("write", `topic '${key}' in exchange '${exchange}'`)
}

const checkQueue = ({ connection, rights }: HostClient, name: string): void => {
  if (rights.writeQueue?.(name) === false) throw connection.refused("write", `queue '${name}'`)
}

/** @throws AmqpError where it is missing, or the client may not publish to it with that key */
export const exchangeToPublish = (client: HostClient, name: string, routingKey: string): Exchange => {
  const { connection, host, rights } = client
  const exchange = host.exchangeNamed(name)
  if (!rights.write(name, "exchange")) throw connection.refused("write", `exchange '${name}'`)
  if (exchange.declaration.internal)
    throw new AmqpError("accessRefused", `cannot publish to internal exchange '${name}' in vhost '${host.name}'`)
  if (name === "") checkQueue(client, routingKey)
  if (exchange.declaration.type !== "topic") return exchange
  if (!rights.writeTopic(name, routingKey)) throw connection.refused("write", `topic '${routingKey}' in exchange '${name}'`)
  checkKey(client, name, routingKey)
  return exchange
}

/** The keys in CC and BCC. */
export const checkCopies = (client: HostClient, message: AmqpMessage, limitsKeys: boolean): void => {
  const routed = new RoutedMessage(message, message.routingKey)
  for (const name of ["CC", "BCC"]) {
    const type = routed.headers().get(name)?.type ?? "A"
    if (type !== "A")
      throw new AmqpError("preconditionFailed", `invalid message: {unacceptable_type_in_header,"${name}",${type}}`)
  }
  const routingKeys = routed.copyKeys()
  checkLimit(routingKeys.length, limits.copyKeysMax, "keys in CC and BCC")
  if (message.exchange === "") for (const key of routingKeys) checkQueue(client, key)
  if (!limitsKeys) return
  // A publish cannot yield midway.
  const workBefore = indirectWork.units
  for (const key of routingKeys) {
    checkKey(client, message.exchange, key)
    checkLimit(indirectWork.units - workBefore, limits.copyKeysWorkMax, "units of work for the rights to keys in CC and BCC")
  }
}

/** Checks the rights by which the router leaves out a part of a route: those to `amq.topic` and to the topics of streams. */
const checkRoute = ({ host, rights }: HostClient, exchange: Exchange, message: AmqpMessage, hasCopies: boolean): void => {
  const routed = new RoutedMessage(message, message.routingKey)
  const moreKeys = hasCopies ? routed.copyKeys() : []
  if (exchange.isDelayed && routed.delayMs() > 0) {
    // The bindings can change during the delay, so these rights are stored with the message whatever its present route is.
    for (const key of [message.routingKey, ...moreKeys]) (rights.quietly ?? rights).writeTopic(sharedExchange, key)
  }
  for (const queue of host.router.allowedRoute(exchange, message, moreKeys, rights).queues) mayWriteTopicOf(queue, rights)
}

/** For a client whose rights an outside service decides. Returns a promise if the publish must wait for an answer, and then be repeated. */
export const learnToPublish = (client: HostClient, message: AmqpMessage, hasCopies: boolean): Promise<boolean> | undefined =>
  client.rights.learn?.(() => {
    try {
      const exchange = exchangeToPublish(client, message.exchange, message.routingKey)
      if (hasCopies) checkCopies(client, message, exchange.declaration.type === "topic" && client.rights.limitsKeys())
      checkRoute(client, exchange, message, hasCopies)
    } catch (error) {
      // The publish itself reports the refusal.
      if (!(error instanceof AmqpError)) throw error
    }
  })

/** Whether the route depends on a right that an outside service has not told. */
const lacksRouteRights = (client: HostClient, exchange: Exchange, message: AmqpMessage, hasHeaders: boolean): boolean => {
  let isLacking = false
  void client.rights.learn?.((lacksAnswer) => {
    checkRoute(client, exchange, message, hasHeaders && mayHaveCopies(message))
    isLacking = lacksAnswer?.() === true
  })
  return isLacking
}

const sourceAndGuardOf = (client: HostClient, exchange: Exchange, message: AmqpMessage) => {
  const { connection, host } = client
  const { clientId, context, opened, username: user } = connection
  const mayUseKey = (routingKey: string): boolean => {
    try {
      exchangeToPublish(client, exchange.name, routingKey)
      return true
    } catch (error) {
      if (!(error instanceof AmqpError)) throw error
      return false
    }
  }
  const isDelayed = exchange.isDelayed && new RoutedMessage(message, message.routingKey).delayMs() > 0
  const from = { tenant: opened?.tenant ?? "", cause: isDelayed ? "delayed" : "publish", clientId, user } as const
  const rewritten = (topic: string) => host.rewritten(topic)
  const reach = (routed: AmqpMessage, key: string) => reachOf(host, routed, key)
  return [from, { rewritten, reach, mayUseKey, bodyBytesMax: context.options.messageSizeMax }] as const
}

export const decide = (client: HostClient, pipeline: Pipeline, exchange: Exchange, message: AmqpMessage) =>
  decideMessage(pipeline, message, ...sourceAndGuardOf(client, exchange, message))

export const pass = (client: HostClient, pipeline: Pipeline, exchange: Exchange, message: AmqpMessage): PassedMessage =>
  passMessage(pipeline, message, ...sourceAndGuardOf(client, exchange, message))

const subscribersCheckMs = 100

/** Whether only MQTT sessions that are not known yet could take the message. */
export const dependsOnUnknownSubscribers = (host: HostClient["host"], exchange: Exchange, message: AmqpMessage): boolean => {
  if (exchange.name === "" || host.topicsLoad?.lacksSubscribers?.(message.routingKey) !== true) return false
  const { isShared, queues } = host.route(exchange, message, message.routingKey)
  return isShared && queues.length === 0
}

/** A mandatory or unsettled publish must wait for those sessions. Returns a promise after which it asks again, or undefined if it need not wait. */
export const awaitSubscribers = (
  { host }: Pick<HostClient, "host">,
  exchange: Exchange,
  message: AmqpMessage
): Promise<undefined> | undefined =>
  dependsOnUnknownSubscribers(host, exchange, message)
    ? new Promise((resolve) => systemTime.after(subscribersCheckMs, () => resolve(undefined)))
    : undefined

/**
 * Gives a message to its exchange, or to the client that awaits it as a reply. Returns the number of receivers.
 * If that is zero, the publisher is not notified.
 *
 * A message whose route depends on an unknown right is refused as a whole, so that it can be sent again.
 * @throws AmqpError for such a message if there is no `publisher` to tell
 */
export const give = (
  client: HostClient,
  exchange: Exchange,
  message: AmqpMessage,
  hasHeaders: boolean,
  publisher: Publisher | undefined,
  tag: number,
  trace?: PublishTrace
): number => {
  if (client.rights.learn !== undefined && lacksRouteRights(client, exchange, message, hasHeaders)) {
    trace?.end("refused")
    if (publisher === undefined) {
      const reason = `the rights to the route of '${message.routingKey}' from exchange '${exchange.name}' cannot be checked now`
      throw new AmqpError("accessRefused", reason)
    }
    publisher.settled(tag, false)
    return 1
  }
  return trace === undefined
    ? route(client, exchange, message, hasHeaders, publisher, tag)
    : routeWithTrace(client, exchange, message, trace, publisher, tag)
}

const route = (
  client: HostClient,
  exchange: Exchange,
  message: AmqpMessage,
  hasHeaders: boolean,
  publisher: Publisher | undefined,
  tag: number
): number => {
  if (exchange.name !== "" || !message.routingKey.startsWith(replyAddress)) {
    return client.host.router.publish(exchange, message, hasHeaders, publisher, tag, client.rights)
  }
  // At most once.
  const taker = replyTakerOf(client.connection.context, client.host, message.routingKey)
  if (taker === undefined) return 0
  taker.reply(message)
  publisher?.settled(tag, true)
  return 1
}

/** Apart from `give`, which makes no closure. */
const routeWithTrace = (
  client: HostClient,
  exchange: Exchange,
  message: AmqpMessage,
  trace: PublishTrace,
  publisher: Publisher | undefined,
  tag: number
): number => routeTraced(trace, publisher, (traced) => route(client, exchange, message, true, traced, tag))

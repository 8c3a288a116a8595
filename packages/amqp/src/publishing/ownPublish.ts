/**
 * The checks of a publish that comes by no connection: from the admin API, a rule or a shovel.
 */
import type { MessageSource } from "@effectmq/messaging/Interceptor"
import type { PublishFailure } from "@effectmq/messaging/publisher/BrokerPublisher"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { ConnectionContext } from "../connections/ConnectionContext.js"
import type { NameRights } from "../access/NameRights.js"
import type { Exchange } from "../exchanges/Exchange.js"
import { RoutedMessage } from "../routing/RoutedMessage.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import { checkLimit, limits } from "../limits.js"
import { type PassedMessage, passMessage, reachOf } from "../routing/passMessage.js"

export interface OwnPublish extends Pick<MessageSource, "tenant" | "clientId" | "user"> {
  readonly host: VirtualHost
  readonly context: Pick<ConnectionContext, "options" | "pipeline">
  /** undefined: all. */
  readonly rights: NameRights | undefined
  readonly exchange: Exchange
  readonly message: AmqpMessage
}

export const mayUseKey = (
  { exchange: { declaration, name }, rights }: Pick<OwnPublish, "exchange" | "rights">,
  key: string
): boolean => {
  if (rights === undefined) return true
  if (name === "") return rights.writeQueue?.(key) !== false
  return declaration.type !== "topic" || (rights.writeTopic(name, key) && rights.writeKey(name, key))
}

/** Why it is denied, by its own key or one in CC and BCC. @throws AmqpError past a limit */
export const denialOf = (publish: OwnPublish): PublishFailure | undefined => {
  const { context, exchange, host, message, rights, user } = publish
  const where = `exchange '${exchange.name}' in vhost '${host.name}'`
  const ofExchange = (reason: string): PublishFailure => ({ code: "denied", reason, deniedPart: "exchange" })
  if (rights?.write(exchange.name) === false) return ofExchange(`write access to ${where} refused for user '${user}'`)
  if (exchange.declaration.internal) return ofExchange(`cannot publish to internal ${where}`)
  const copyKeys = new RoutedMessage(message, message.routingKey).copyKeys()
  checkLimit(copyKeys.length, limits.copyKeysMax, "keys in CC and BCC")
  checkLimit(message.bodySize, context.options.messageSizeMax, "bytes in a message")
  const denied = [message.routingKey, ...copyKeys].find((key) => !mayUseKey(publish, key))
  if (denied === undefined) return undefined
  const reason = `write access to topic '${denied}' in ${where} refused for user '${user}'`
  return { code: "denied", reason, ...(denied === message.routingKey && { deniedPart: "routingKey" }) }
}

/** undefined while the pipeline is not active. */
export const passOwn = (publish: OwnPublish): PassedMessage | undefined => {
  const { clientId, context, exchange, host, message, tenant, user } = publish
  if (context.pipeline.isActive !== true) return undefined
  const cause = exchange.isDelayed && new RoutedMessage(message, message.routingKey).delayMs() > 0 ? "delayed" : "publish"
  const guard = {
    rewritten: (topic: string) => host.rewritten(topic),
    reach: (routed: AmqpMessage, key: string) => reachOf(host, routed, key),
    mayUseKey: (key: string) => mayUseKey(publish, key),
    bodyBytesMax: context.options.messageSizeMax
  }
  return passMessage(context.pipeline, message, { tenant, cause, clientId, user, isFromBroker: true }, guard)
}

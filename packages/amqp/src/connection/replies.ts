/**
 * Direct reply-to: the names under which clients wait for replies without a queue.
 */
import type { VirtualHost } from "../exchanges/VirtualHost.js"
import type { ConnectionContext, ReplyTaker } from "./ConnectionContext.js"

export const replyAddress = "amq.rabbitmq.reply-to"

export const newReplyName = (context: Pick<ConnectionContext, "randomName">, _host: VirtualHost): string =>
  `${replyAddress}.${context.randomName()}`

/** Who waits for replies under this name, in this virtual host. */
export const replyTakerOf = (
  { repliesByName }: Pick<ConnectionContext, "repliesByName">,
  host: VirtualHost,
  name: string
): ReplyTaker | undefined => {
  const taker = repliesByName.get(name)
  return (taker?.host ?? host) === host ? taker : undefined
}

/**
 * Direct reply-to: the names under which clients wait for replies without a queue.
 */
import type { VirtualHost } from "../hosts/VirtualHost.js"
import type { ConnectionContext, ReplyTaker } from "../connections/ConnectionContext.js"

export const replyAddress = "amq.rabbitmq.reply-to"

/** In a cluster it ends in the endpoint of its client's node, or in the group of the home that serves the client. */
export const newReplyName = (context: Pick<ConnectionContext, "randomName">, { peers }: VirtualHost): string => {
  const group = peers?.group()
  return `${replyAddress}.${context.randomName()}${group === undefined ? "" : `.g${group}`}`
}

const takerElsewhere = ({ peers }: VirtualHost, name: string): ReplyTaker | undefined => {
  const group = Number(/\.g(\d{1,10})$/.exec(name)?.[1])
  const reply = Number.isNaN(group) || group === peers?.group() ? undefined : peers?.replyTo(group)
  return reply && { reply }
}

/** Who waits for replies under this name, in this virtual host. */
export const replyTakerOf = (
  { repliesByName }: Pick<ConnectionContext, "repliesByName">,
  host: VirtualHost,
  name: string
): ReplyTaker | undefined => {
  const taker = repliesByName.get(name)
  if (taker === undefined) return takerElsewhere(host, name)
  return (taker.host ?? host).name === host.name ? taker : undefined
}

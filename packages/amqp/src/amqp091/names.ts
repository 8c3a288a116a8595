/**
 * Names of queues and exchanges as clients give them.
 */
import { AmqpError } from "../codec/ReplyCode.js"
import type { Channel } from "./Channel.js"

/** CR and LF are taken out, as RabbitMQ does: they come from files and terminals. */
export const cleanName = (name: string): string => (/[\r\n]/.test(name) ? name.replace(/[\r\n]/g, "") : name)

/** An empty queue name means the queue that this channel declared last. */
export const queueNameOf = (channel: Channel, given: string): string => {
  const name = cleanName(given)
  if (name !== "") return name
  if (channel.lastQueue === "") throw new AmqpError("notFound", "no previously declared queue")
  return channel.lastQueue
}

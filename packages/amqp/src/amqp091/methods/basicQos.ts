/**
 * basic.qos: how many deliveries may be open; 0 is no limit.
 *
 * Without `global` it holds for each consumer that comes after it, with `global` for the channel as a whole; both may stand at once.
 */
import { AmqpError } from "../../codec/ReplyCode.js"
import type { Handler } from "../Handler.js"

export const basicQos: Handler<"basic.qos"> = (channel, { global, prefetchCount, prefetchSize }) => {
  if (prefetchSize !== 0) throw new AmqpError("notImplemented", `prefetch_size!=0 (${prefetchSize})`)
  if (global) channel.prefetchShared = prefetchCount
  else channel.prefetch = prefetchCount
  channel.send("basic.qos-ok", {})
  channel.resumeConsumers()
}

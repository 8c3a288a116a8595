/** channel.open, flow and close. */
import { AmqpError } from "../../codec/ReplyCode.js"
import { afterCancels, remoteAutoDeleteQueuesOf } from "../../cluster/afterCancels.js"
import type { Handler } from "../Handler.js"

/** The first one made the channel. */
export const channelOpen: Handler<"channel.open"> = () => {
  throw new AmqpError("channelError", "second 'channel.open' seen")
}

export const channelFlow: Handler<"channel.flow"> = (channel, { active }) => {
  if (!active) throw new AmqpError("notImplemented", "active=false")
  channel.send("channel.flow-ok", { active })
}

export const channelClose: Handler<"channel.close"> = (channel) => {
  const ending = remoteAutoDeleteQueuesOf([channel])
  channel.confirms?.flush()
  channel.isClosing = true
  channel.end(false)
  channel.connection.removeChannel(channel)
  afterCancels(channel.connection, ending, () => channel.send("channel.close-ok", {}))
}

/**
 * Carries out a method of a channel. If it needs a right that an outside service has yet to tell, the connection's frames wait, and it is repeated.
 */
import { awaitRights } from "../access/awaitRights.js"
import type { Channel } from "./Channel.js"
import type { Method, MethodName } from "../codec/Methods.js"
import { AmqpError } from "../codec/ReplyCode.js"
import { methodHandlers } from "./methodHandlers.js"

interface MethodConnection {
  /** Reports the error to the client, or throws it if it is a bug. */
  failed(channel: Channel, error: unknown, culprit: MethodName): void
}

export const handleMethod = (connection: MethodConnection, channel: Channel, method: Method): void => {
  const handler = methodHandlers[method.name] as ((channel: Channel, method: Method) => void) | undefined
  if (handler === undefined) throw new AmqpError("commandInvalid", `unexpected method ${method.name} on a channel`, method.name)
  try {
    if (channel.rights.learn === undefined) handler(channel, method)
    else handleOrWait(connection, channel, method, handler)
  } catch (error) {
    connection.failed(channel, error, method.name)
  }
}

const handleOrWait = (
  connection: MethodConnection,
  channel: Channel,
  method: Method,
  handler: (channel: Channel, method: Method) => void
): void => {
  const learning = awaitRights(channel.rights, () => handler(channel, method))
  if (learning === undefined) return
  channel.wait((done) => {
    learning
      .then(() => done(undefined, () => handleMethod(connection, channel, method)))
      .catch((error) => {
        const { context, output } = channel.connection
        context.log("warn", "a request of an AMQP client failed", { address: output.remoteAddress, error: String(error) })
        output.close("handler-fault")
      })
  }, method.name)
}

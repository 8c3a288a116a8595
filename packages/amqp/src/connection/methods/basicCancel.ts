/** basic.cancel: nothing is delivered after cancel-ok; what the consumer holds stays held. An unknown tag gets its cancel-ok too. */
import type { Handler } from "../../internal/Handler.js"

export const basicCancel: Handler<"basic.cancel"> = (channel, { consumerTag, nowait }) => {
  const consumer = channel.consumersByTag.get(consumerTag)
  if (consumer !== undefined) {
    channel.removeConsumer(consumer)
    consumer.subscription?.cancel()
  }
  if (consumerTag === channel.replyTag && channel.replyName !== undefined) channel.stopReplies()
  if (!nowait) channel.send("basic.cancel-ok", { consumerTag })
}

/** basic.cancel: nothing is delivered after cancel-ok; what the consumer holds stays held. An unknown tag gets its cancel-ok too. */
import type { Handler } from "../Handler.js"

export const basicCancel: Handler<"basic.cancel"> = (channel, { consumerTag, nowait }) => {
  const consumer = channel.consumersByTag.get(consumerTag)
  if (consumer !== undefined) {
    channel.removeConsumer(consumer)
    consumer.subscription?.cancel()
  }
  if (consumerTag === channel.replyTag && channel.replyName !== undefined) channel.stopReplies()
  const answer = () => nowait || channel.send("basic.cancel-ok", { consumerTag })
  const hosted = consumer && channel.host.topology.handleOf(consumer.queue)
  // The client's next declaration, on any node, must not overtake the cancel that ends an auto-delete queue.
  if (hosted?.definition.autoDelete === true) channel.whenCurrent(hosted.queue, "basic.cancel", answer)
  else answer()
}

/**
 * Writes a message to a session's client or drops it, and tells the rules that want to know.
 */
import type { MessageEvent } from "@effectmq/messaging/messages/MessageEvent"
import type { Message, QoS } from "@effectmq/messaging/messages/Message"
import type { QueueLimit, Receiver } from "./Receiver.js"
import type { DeliveryContext, SessionOutput } from "../SessionPorts.js"

const counterByReason = {
  queue_full: "droppedQueueFull",
  qos0_msg: "droppedQos0Saturated",
  frame_too_large: "droppedTooLarge"
} as const

/** What the log says about each cause of a drop. A session keeps its causes as bits in this order. */
const textsByCause = {
  queueMax: "see mqtt.session.queueMax",
  queueBytesMax: "see mqtt.session.queueBytesMax",
  waitingBytesMax: "see mqtt.unacknowledged.bytesMax",
  droppedQueueFull: "see mqtt.session.queueMax and mqtt.session.queueBytesMax",
  droppedOffline: "see mqtt.session.offlineMax",
  droppedLost: "see mqtt.log.retentionSeconds and mqtt.log.retentionBytes",
  droppedQos0Saturated: "the client reads too slowly for QoS 0",
  droppedTooLarge: "they exceed the client's Maximum Packet Size"
}
const causes = Object.keys(textsByCause) as ReadonlyArray<keyof typeof textsByCause>

export const bitOfCause = (cause: keyof typeof textsByCause): number => 1 << causes.indexOf(cause)

export const droppedLine = (causeBits: number): string => {
  const texts = causes.filter((cause) => (causeBits & bitOfCause(cause)) !== 0).map((cause) => textsByCause[cause])
  return `messages dropped: ${texts.join("; ")}`
}

type DropReason = Exclude<MessageEvent["reason"], "no_subscribers" | undefined>

export const drop = (
  context: DeliveryContext,
  client: Receiver,
  message: Message | undefined,
  qos: QoS,
  reason: DropReason,
  limit?: QueueLimit
): void => {
  if (reason === "expired") context.counters.droppedExpired++
  else client.drop(counterByReason[reason], 1, limit)
  if (message !== undefined) context.space.onMessageEvent?.({ event: "delivery.dropped", message, client, qos, reason })
}

/** Returns false if the message is too large for the client, and so is dropped. */
export const write = (
  context: DeliveryContext,
  client: Receiver,
  output: SessionOutput,
  message: Message,
  qos: QoS,
  packetId: number,
  dup: boolean,
  retain: boolean,
  subscriptionIds: ReadonlyArray<number> | undefined
): boolean => {
  const isSent = output.publish(message, qos, packetId, dup, retain, subscriptionIds)
  if (isSent) context.space.onMessageEvent?.({ event: "message.delivered", message, client, qos })
  else drop(context, client, message, qos, "frame_too_large")
  return isSent
}

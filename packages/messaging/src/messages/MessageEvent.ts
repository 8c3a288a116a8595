/**
 * What has become of a message, under the names that EMQX gives these events.
 */
import type { Message, QoS } from "./Message.js"

export interface MessageEvent {
  readonly event: "message.delivered" | "message.acked" | "message.dropped" | "delivery.dropped"
  readonly message: Message
  /** The subscriber. For `message.dropped` it is the publisher. Its user and address may change after the call. */
  readonly client: { readonly clientId: string; readonly user: string | undefined; readonly address: string }
  readonly qos: QoS
  readonly reason?: "no_subscribers" | "queue_full" | "qos0_msg" | "expired" | "frame_too_large" | undefined
}

/**
 * The sampled deliveries of a channel, until they are settled.
 */
import { DeliveryTrace, type Endpoint } from "@effectmq/messaging/pipeline/MessageTrace"
import type { SpansService } from "@effectmq/metrics/tracing/Spans"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { traceParentOf } from "../messages/AmqpDraft.js"

/** Beyond it a delivery has no span for its acknowledgement. */
const waitingMax = 10_000

export class ChannelTraces {
  private readonly tracesByTag = new Map<number, DeliveryTrace>()

  delivered(spans: SpansService, message: AmqpMessage, to: Endpoint, tag: number, isAwaited: boolean): void {
    const trace = DeliveryTrace.start(spans, traceParentOf(message), to, { "messaging.rabbitmq.message.delivery_tag": tag })
    if (trace !== undefined && isAwaited && this.tracesByTag.size < waitingMax) this.tracesByTag.set(tag, trace)
  }

  /** As `basic.ack` counts. Tags lie in the map in rising order. */
  settled(tag: number, multiple: boolean, how: "ack" | "nack"): void {
    for (const one of multiple ? this.tracesByTag.keys() : [tag]) {
      if (tag !== 0 && one > tag) return
      this.tracesByTag.get(one)?.settled(how)
      this.tracesByTag.delete(one)
    }
  }
}

/**
 * Gives rules the events of messages in one tenant's space: delivered, acknowledged and dropped.
 *
 * Invariant: while no rule reads such events, the space has no listener.
 */
import type { MessageEvent } from "@effectmq/messaging/messages/MessageEvent"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { chainHeader } from "../core/Chain.js"
import { MessageInput, outcomeInput } from "../core/Inputs.js"
import { type Event, EventQueue } from "./EventQueue.js"
import type { RunningRule } from "./RunningRule.js"

export class OutcomeReaders {
  private readonly queue = new EventQueue("outcome", "the events of messages")
  /** The events that a message causes in one tick share its parsed payload. */
  private last: MessageInput | undefined

  constructor(private readonly space: TenantSpace) {}

  /** Replaces or removes the rule of this key. */
  set(key: string, rule: RunningRule | undefined): void {
    this.queue.set(key, rule)
    this.space.observeMessages(this.queue.isRead ? this.note : undefined)
  }

  private readonly note = (event: MessageEvent): void => {
    if (!event.message.topic.startsWith("$")) this.queue.add(event.event, () => this.eventOf(event))
  }

  private eventOf({ client, event, message: given, qos, reason }: MessageEvent): Event {
    const { space } = this
    const message = given.compact()
    const input = this.last?.message === message ? this.last : new MessageInput(message, space)
    if (this.last === undefined) queueMicrotask(() => (this.last = undefined))
    this.last = input
    const fields = {
      event,
      reason,
      qos,
      clientid: client.clientId,
      username: client.user,
      peerhost: client.address,
      ...(event !== "message.dropped" && { from_clientid: input.field("clientid"), from_username: input.field("username") }),
      node: space.nodeName,
      timestamp: space.time.nowMs()
    }
    return {
      name: event,
      sizeBytes: message.sizeBytes,
      input: () => outcomeInput(input, fields),
      originFor: ({ job }) => {
        const { headers, payload } = input
        // The chain of the message ends a loop in which the delivery of an output is the next event.
        const chain = job.chainOf(input.header(chainHeader), payload)
        const letter = { key: Buffer.from(message.topic), value: payload, headers }
        return { letter, source: message.topic, chain, isAccepted: false, isAbandoned: () => space.streams.isStopped }
      }
    }
  }
}

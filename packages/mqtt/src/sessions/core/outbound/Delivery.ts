/**
 * One message on its way to one client: waiting in a queue, or in flight under a packet identifier.
 */
import type { Message, QoS } from "@effectmq/messaging/messages/Message"
import type { Match, MessageGroup } from "@effectmq/messaging/subscribers/Subscriber"

/**
 * - `waiting`: has no packet identifier. `gated`: has one, and what must be durable before PUBLISH goes out is not (`awaits`).
 * - `unsent`: has one, and PUBLISH is to be sent (again). `sent`: PUBLISH is out.
 * - `releasing`: PUBREC came, PUBREL waits until that is durable. `released`: PUBREL is out.
 */
export type DeliveryState = "waiting" | "gated" | "unsent" | "sent" | "releasing" | "released"

/** `source` of a message that is nowhere stored. */
export const notStored = -1
/** `source` of a retained message, which its topic names. */
export const retainedSource = -2

/** What a gated delivery waits for: the session's progress, and what its shared group knows of it. */
export const progressGate = 1
export const handOutGate = 2
/** After a restart, a retained message is read again from the shard group that owns it. */
export const messageGate = 4

export class Delivery {
  packetId = 0
  /** Rises with every packet identifier given: the order in which messages are sent again [MQTT-4.6.0-1]. */
  sequence = 0
  state: DeliveryState = "waiting"
  /** PUBLISH was sent on an earlier connection: it is a duplicate now [MQTT-3.3.1-1]. */
  dup = false
  /** PUBLISH was sent on this connection, so it counts against the client's receive maximum. */
  counted = false
  /** Gates that are closed. */
  awaits = 0
  /** Number among all that shared groups have given to the session at QoS 2; 0 where it is none of them. */
  handOut = 0

  constructor(
    /** undefined for a message that is no longer stored: only its release is left to do. */
    public message: Message | undefined,
    readonly qos: QoS,
    readonly retain: boolean,
    readonly subscriptionIds: ReadonlyArray<number> | undefined,
    readonly group: MessageGroup | undefined,
    /** Source of the tenant's log, `notStored` or `retainedSource`. */
    readonly source: number,
    readonly offset: number,
    /** The filters that matched, if the client may get the message under another topic too. */
    readonly filters?: Match["filters"]
  ) {}

  /** What the message costs while it waits. */
  get sizeBytes(): number {
    return this.message?.sizeBytes ?? 0
  }

  get publishedAtMs(): number {
    return this.message?.publishedAtMs ?? 0
  }

  /** It waits: what the message came in is let go. */
  compact(): void {
    this.message = this.message?.compact()
  }
}

/** What waits for a write: a delivery goes on, anything else is called. */
export type Gate = Delivery | (() => void)

/** Whether PUBLISH has ever left: only then can the client acknowledge it. */
export const wasSent = (delivery: Delivery): boolean =>
  delivery.state === "sent" || delivery.state === "releasing" || delivery.state === "released" || delivery.dup

/** Another member of its shared group may have it. */
export const release = (delivery: Delivery): void => {
  if (delivery.group === undefined) return
  if (delivery.source >= 0) delivery.group.release(delivery.source, delivery.offset, delivery.message)
  else if (delivery.message !== undefined) delivery.group.releaseLive(delivery.message)
}

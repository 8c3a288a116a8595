/**
 * The messages that move with the sessions of a shard group.
 *
 * Each message is a record of its own, and is carried once however many sessions hold it. So a session can take along whatever its own limits
 * let it hold. Until the upgrade is finished, a session's record contains its messages, which is all that the previous release reads.
 */
import type { Departure, Handover } from "@effectmq/cluster/ShardGroups"
import type { Message } from "@effectmq/messaging/messages/Message"
import { appendMessage, readMessages } from "@effectmq/messaging/messages/MessageRecord"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { CarriedMessage } from "@effectmq/schemas/rpc/Handover"
import { type Delivery, notStored } from "../sessions/core/outbound/Delivery.js"
import { loadedMessageOf } from "../sessions/core/outbound/UnloadedMessage.js"
import type { Session } from "../sessions/core/Session.js"

/** A record must fit into one batch. */
export const recordBytesMax = 12 * 1024 * 1024
/** The records of several groups must fit into the engine `memory`. */
const groupBytesMax = 96 * 1024 * 1024
/** The size of a delivery in its session's record, without its message. */
const deliveryBytes = 150
const base64Factor = 4 / 3

const nameOf = (tenant: string): string => `mqtt-messages/${tenant}`

/** The deliveries that move with a session. Those that are queued from a log are read from it again. */
export const carriedDeliveriesIn = ({ outbound }: Session, waiting: ReadonlyArray<Delivery> = []): ReadonlyArray<Delivery> => [
  ...outbound.inOrder(),
  ...waiting,
  ...Array.from(outbound.queue?.values() ?? []).filter(({ source }) => source === notStored)
]

/** Decides which sessions fit into a handover. */
export class CarryingRoom {
  private readonly counted = new Set<Message>()
  private leftBytes = groupBytesMax

  constructor(private readonly departure: Pick<Departure, "isFinalized">) {}

  /** Takes room for all deliveries of one session, or for none. */
  take(deliveries: ReadonlyArray<Delivery>): boolean {
    const { isFinalized } = this.departure
    const messages = deliveries.flatMap((delivery) => loadedMessageOf(delivery) ?? [])
    const added = isFinalized ? [...new Set(messages).difference(this.counted)] : messages
    const messageBytes = added.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) * (isFinalized ? 1 : base64Factor)
    const sessionBytes = deliveries.length * deliveryBytes + (isFinalized ? 0 : messageBytes)
    const bytes = deliveries.length * deliveryBytes + messageBytes
    if (bytes > this.leftBytes || sessionBytes > recordBytesMax || added.some(({ sizeBytes }) => sizeBytes > recordBytesMax))
      return false
    this.leftBytes -= bytes
    for (const message of added) this.counted.add(message)
    return true
  }
}

/** Saves the messages of one tenant. */
export class MessageSaver {
  private readonly builder = new RecordBatchBuilder()
  private readonly indexesByMessage = new Map<Message, number>()

  constructor(
    private readonly departure: Pick<Departure, "isFinalized" | "save">,
    private readonly tenant: string
  ) {}

  save(delivery: Delivery): CarriedMessage {
    const { group, qos, retain, subscriptionIds } = delivery
    const carried: CarriedMessage = { batch: "", qos, retain, subscriptionIds, group: group && [group.name, group.filter] }
    // Only a delivery whose PUBREC has come can be carried while its message is unloaded, and it does not need the message any more.
    const message = loadedMessageOf(delivery)
    if (message === undefined) return carried
    if (!this.departure.isFinalized) return { ...carried, batch: this.batchOf(message).toString("base64") }
    if (!this.indexesByMessage.has(message)) {
      this.indexesByMessage.set(message, this.indexesByMessage.size)
      this.departure.save(nameOf(this.tenant), this.batchOf(message))
    }
    return { ...carried, index: this.indexesByMessage.get(message) }
  }

  private batchOf(message: Message): Buffer {
    appendMessage(this.builder, message)
    return this.builder.finish()
  }
}

const messageIn = (batch: Buffer): Message | undefined => {
  let found: Message | undefined
  readMessages(batch, undefined, (message) => void (found = message))
  return found
}

export type MessageReader = (carried: CarriedMessage) => Message | undefined

/** Takes the messages of one tenant. The sessions that held the same message share it again. */
export const takeMessages = (handover: Pick<Handover, "take">, tenant: string): MessageReader => {
  const batches = handover.take(nameOf(tenant))
  const messages: Array<Message | undefined> = []
  return ({ batch, index }) => {
    if (index !== undefined) return (messages[index] ??= messageIn(batches[index]))
    return batch === "" ? undefined : messageIn(Buffer.from(batch, "base64"))
  }
}

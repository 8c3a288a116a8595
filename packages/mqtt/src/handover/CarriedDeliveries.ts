/**
 * Takes the messages that a client has not acknowledged along in a planned move. They are not sent again [MQTT-4.4.0-1], and those of
 * shared subscriptions stay with their member.
 */
import { appendMessage, readMessages } from "@effectmq/messaging/messages/MessageRecord"
import type { Message } from "@effectmq/messaging/messages/Message"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { CarriedDelivery, CarriedMessage } from "@effectmq/schemas/rpc/Handover"
import { Delivery, notStored } from "../sessions/core/outbound/Delivery.js"
import { loadedMessageOf } from "../sessions/core/outbound/UnloadedMessage.js"
import type { Session } from "../sessions/core/Session.js"
import type { ParkedClient } from "./ParkedClient.js"

/** The size of a message in its record, beyond its own. */
const overheadBytes = 150

export const carriedBytesOf = (deliveries: ReadonlyArray<Delivery>): number =>
  deliveries.reduce((sum, { sizeBytes }) => sum + sizeBytes + overheadBytes, 0)

/** The size of a session's messages in flight and in its queue. */
export const heldBytesOf = ({ outbound }: Session): number =>
  carriedBytesOf(outbound.inOrder()) + (outbound.queue?.sizeBytes ?? 0) + overheadBytes * (outbound.queue?.size ?? 0)

/** Whether the PUBLISH was sent on the present connection, or is no longer needed. */
export const canCarry = ({ state }: Delivery): boolean => state === "sent" || state === "releasing" || state === "released"

export const carriedMessageOf = (delivery: Delivery, builder: RecordBatchBuilder): CarriedMessage => {
  const { group, qos, retain, subscriptionIds } = delivery
  // Only a delivery whose PUBREC has come can be carried while its message is unloaded, and it does not need the message any more.
  const message = loadedMessageOf(delivery)
  if (message !== undefined) appendMessage(builder, message)
  const batch = message === undefined ? "" : builder.finish().toString("base64")
  return { batch, qos, retain, subscriptionIds, group: group && [group.name, group.filter] }
}

export const messageOf = ({ batch }: CarriedMessage): Message | undefined => {
  let found: Message | undefined
  if (batch !== "") readMessages(Buffer.from(batch, "base64"), undefined, (message) => void (found = message))
  return found
}

export const carriedDeliveriesOf = ({ releases, session }: ParkedClient, builder: RecordBatchBuilder): Array<CarriedDelivery> =>
  session.outbound.inOrder().map((delivery) => {
    const { handOut, offset, packetId, source } = delivery
    const state = releases.has(packetId) ? "releasing" : (delivery.state as CarriedDelivery["state"])
    return { ...carriedMessageOf(delivery, builder), packetId, state, source, offset, handOut }
  })

/** Whether the stored session has only messages in flight that were carried too. Otherwise its last write has failed. */
export const isCovered = ({ outbound }: Session, carried: ReadonlyArray<CarriedDelivery>): boolean => {
  const offsetsByPacketId = new Map(carried.map(({ offset, packetId }) => [packetId, offset]))
  return outbound.inOrder().every(({ offset, packetId }) => offsetsByPacketId.get(packetId) === offset)
}

const deliveryOf = (session: Session, carried: CarriedDelivery): Delivery => {
  const { clientId, context, incarnation } = session
  const { handOut, offset, packetId, qos, retain, source, state, subscriptionIds } = carried
  const { shared } = context.space
  const { durable } = shared
  const group = carried.group && shared.groupOfCarried({ name: carried.group[0], filter: carried.group[1] }, source >= 0)
  const isWithGroup =
    group === undefined ||
    source < 0 ||
    (qos === 1
      ? durable.keepOutstanding(group, source, offset)
      : durable.claim(group, source, offset, { clientId, incarnation, handOut }) !== "another's")
  // If the group's last snapshot was not stored, the group gives the message out again, and this copy must not settle that one.
  const delivery = isWithGroup
    ? new Delivery(messageOf(carried), qos, retain, subscriptionIds, group, source, offset)
    : new Delivery(messageOf(carried), qos, retain, subscriptionIds, undefined, notStored, -1)
  return Object.assign(delivery, { packetId, handOut, state })
}

/** Attaches the parked client. The carried deliveries replace those that a restart would send again. */
export const attachWithDeliveries = (parked: ParkedClient, carried: ReadonlyArray<CarriedDelivery>): void => {
  const { receiveMaximum, releases, session } = parked
  const { outbound } = session
  for (const stored of outbound.inOrder()) outbound.inflight?.land(stored)
  outbound.restore(carried.map((one) => deliveryOf(session, one)))
  session.attach(parked, receiveMaximum)
  for (const { packetId, state } of carried) if (state === "released") releases.delete(packetId)
}

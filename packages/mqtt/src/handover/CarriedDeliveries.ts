/**
 * Takes the messages that a client has not acknowledged along in a planned move. They are not sent again [MQTT-4.4.0-1], and those of
 * shared subscriptions stay with their member.
 */
import type { CarriedDelivery } from "@effectmq/schemas/rpc/Handover"
import { Delivery, notStored } from "../sessions/core/outbound/Delivery.js"
import type { Session } from "../sessions/core/Session.js"
import type { MessageReader, MessageSaver } from "./CarriedMessages.js"
import type { ParkedClient } from "./ParkedClient.js"

/** Whether the PUBLISH was sent on the present connection, or is no longer needed. */
export const canCarry = ({ state }: Delivery): boolean => state === "sent" || state === "releasing" || state === "released"

export const carriedDeliveriesOf = ({ releases, session }: ParkedClient, saver: MessageSaver): Array<CarriedDelivery> =>
  session.outbound.inOrder().map((delivery) => {
    const { handOut, offset, packetId, source } = delivery
    const state = releases.has(packetId) ? "releasing" : (delivery.state as CarriedDelivery["state"])
    return { ...saver.save(delivery), packetId, state, source, offset, handOut }
  })

/** Whether the stored session has only messages in flight that were carried too. Otherwise its last write has failed. */
export const isCovered = ({ outbound }: Session, carried: ReadonlyArray<CarriedDelivery>): boolean => {
  const offsetsByPacketId = new Map(carried.map(({ offset, packetId }) => [packetId, offset]))
  return outbound.inOrder().every(({ offset, packetId }) => offsetsByPacketId.get(packetId) === offset)
}

const deliveryOf = (session: Session, carried: CarriedDelivery, messageOf: MessageReader): Delivery => {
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
export const attachWithDeliveries = (
  parked: ParkedClient,
  carried: ReadonlyArray<CarriedDelivery>,
  messageOf: MessageReader
): void => {
  const { receiveMaximum, releases, session } = parked
  const { outbound } = session
  for (const stored of outbound.inOrder()) outbound.inflight?.land(stored)
  outbound.restore(carried.map((one) => deliveryOf(session, one, messageOf)))
  session.attach(parked, receiveMaximum)
  for (const { packetId, state } of carried) if (state === "released") releases.delete(packetId)
}

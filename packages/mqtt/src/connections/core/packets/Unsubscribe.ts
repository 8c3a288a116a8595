/**
 * UNSUBSCRIBE and UNSUBACK [MQTT5 3.10, 3.11].
 */
import { encodeUnsuback } from "../../../codec/Suback.js"
import type { UnsubscribePacket } from "../../../codec/Packets.js"
import { ReasonCode } from "../../../codec/ReasonCode.js"
import type { ConnectionMachine } from "../ConnectionMachine.js"
import { inSubscriptionOrder } from "../inSubscriptionOrder.js"
import type { Session } from "../../../sessions/core/Session.js"

export const handleUnsubscribe = (machine: ConnectionMachine, packet: UnsubscribePacket): void => {
  const session = machine.session as Session
  machine.context.counters.unsubscribes++
  let changed = false
  const reasonCodes = packet.filters.map((text) => {
    if (session.outbound.histories?.remove(text) === true) return ReasonCode.success
    if (!session.unsubscribe(text)) return ReasonCode.noSubscriptionExisted
    changed = true
    machine.admission?.tenant.registry.events.unsubscribed(session, text)
    return ReasonCode.success
  })
  // Answered also where nothing was subscribed [MQTT-3.10.4-5].
  const answer = inSubscriptionOrder(machine, () => {
    if (machine.state !== "connected") return
    encodeUnsuback(machine.connection, machine.version, packet.packetId, reasonCodes, undefined, machine.packetSizeMax)
  })
  const space = machine.admission?.tenant.space
  if (!changed || space === undefined) answer()
  else if (session.durable) session.afterWrite(() => space.whenRouted(answer))
  else space.whenRouted(answer)
}

/**
 * How `sub` takes messages: no faster than its output is read, and acknowledging only those that it has printed.
 */
import type { Writable } from "node:stream"
import type { IPublishPacket, MqttClient } from "mqtt"

/** Messages that `take` refuses stay in the session. Returns how to stop, after which the connection can end although `output` is full. */
export const receive = (client: MqttClient, output: Writable, take: (packet: IPublishPacket) => boolean): (() => void) => {
  let isStopped = false
  /** The client reads nothing more until this has run. */
  let waiting: (() => void) | undefined
  const whenRoom = (handle: () => void) => {
    if (output.writableNeedDrain && !isStopped) waiting = handle
    else handle()
  }
  const goOn = () => {
    const handle = waiting
    waiting = undefined
    handle?.()
  }
  output.on("drain", goOn)
  client.on("close", () => {
    waiting = undefined
  })
  // The answer to a ping is behind the unread messages. The client must not give the broker up for that.
  client.on("packetsend", ({ cmd }) => {
    if (cmd === "pingreq" && waiting !== undefined) client.reschedulePing(true)
  })

  /** Packet ids at QoS 2 that were taken and may be sent again [MQTT-4.3.3-10]. */
  const unreleased = new Set<number | undefined>()
  client.on("packetreceive", (packet) => {
    if (packet.cmd === "pubrel") unreleased.delete(packet.messageId)
    if (packet.cmd === "connack" && !(packet.sessionPresent || packet.reasonCode || packet.returnCode)) unreleased.clear()
  })
  client.handleMessage = (packet, done) => {
    if (packet.qos > 0) return done()
    whenRoom(() => {
      if (!isStopped) take(packet)
      done()
    })
  }
  // As an option of `connect` it would hold for MQTT 5 only.
  client.options.customHandleAcks = (_topic, _payload, packet: IPublishPacket, answer) =>
    whenRoom(() => {
      if (!unreleased.has(packet.messageId) && (isStopped || !take(packet))) return answer(new Error("not taken"))
      if (packet.qos === 2) unreleased.add(packet.messageId)
      answer(0)
    })

  return () => {
    isStopped = true
    output.off("drain", goOn)
    goOn()
  }
}

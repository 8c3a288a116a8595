/** Warms up MQTT 3.1.1 with messages of QoS 0 and QoS 1. */
import { payload, rounds, type Script, sized, user } from "./Conversation.js"

/** A packet with fewer than 128 bytes. */
const packet = (firstByte: number, ...parts: ReadonlyArray<Buffer>): Buffer =>
  Buffer.concat([Buffer.of(firstByte), sized(1, Buffer.concat(parts))])

const topic = sized(2, "warm/up")
const packetId = Buffer.of(0, 1)
const atMostOnce = packet(0x30, topic, payload)
const atLeastOnce = packet(0x32, topic, packetId, payload)

export const mqttScript: Script = async (conversation, password) => {
  const connect = packet(0x10, sized(2, "MQTT"), Buffer.of(4, 0xc2, 0, 60), sized(2, user), sized(2, user), sized(2, password))
  await conversation.send(connect).until(packet(0x20, Buffer.of(0, 0)))
  await conversation.send(packet(0x82, packetId, topic, Buffer.of(1))).until(packet(0x90, packetId, Buffer.of(1)))
  let puback: Buffer = Buffer.alloc(0)
  for (let round = 0; round < rounds; round++) {
    await conversation.send(puback, atMostOnce, atMostOnce).until(payload)
    await conversation.until(payload)
    const head = await conversation.send(atLeastOnce).until(payload)
    puback = packet(0x40, head.subarray(-packetId.length))
  }
  return 3 * rounds
}

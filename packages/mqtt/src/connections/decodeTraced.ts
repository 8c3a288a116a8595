/**
 * A recorded packet as `mqtt-packet` reads it: an opinion other than that of our codec. Loaded when a client is first traced.
 */
import type { DecodedPacket } from "@effectmq/network/clients/PacketTraces"
import { payloadPreview } from "@effectmq/network/clients/PacketTap"
import mqttPacket, { type Packet } from "mqtt-packet"
import { variableByteIntegerSize, writeVariableByteInteger } from "../codec/PropertyWriter.js"

/** The beginning of a packet as if it were all of it. */
const shortened = (head: Buffer): Buffer => {
  let body = 2
  while ((head[body - 1] as number) > 127) body++
  const size = head.length - body
  const fixed = Buffer.alloc(1 + variableByteIntegerSize(size), head[0])
  writeVariableByteInteger(fixed, 1, size)
  return Buffer.concat([fixed, head.subarray(body)])
}

export const decodeTraced = (head: Buffer, sizeBytes: number, protocolVersion: number): DecodedPacket => {
  let packet: Packet | undefined
  mqttPacket
    .parser({ protocolVersion })
    .on("packet", (found) => {
      packet = found
    })
    .parse(head.length < sizeBytes ? shortened(head) : head)
  if (packet === undefined) throw new Error("the packet is incomplete")
  const { cmd, length: _, payload, dup, qos, retain, ...rest } = packet as Packet & Record<string, unknown>
  const fields = Object.fromEntries(Object.entries(rest).filter(([, value]) => value !== null))
  const message = cmd === "publish" ? { qos, retain, dup, payload: payloadPreview(payload as Buffer) } : {}
  return { type: cmd.toUpperCase(), fields: { ...fields, ...message } }
}

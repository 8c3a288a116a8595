/**
 * AMQP's frames for the packet trace.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { type PacketFormat, PacketTap, payloadPreview } from "@effectmq/network/clients/PacketTap"
import type { Connection } from "@effectmq/network/connections/Connection"
import type { DecodedPacket, PacketWatches } from "@effectmq/network/clients/PacketTraces"
import { beforeProperties } from "../messages/AmqpMessage.js"
import { readProperties } from "../codec/ContentHeader.js"
import type { Field } from "../codec/FieldTable.js"
import { frameExtraBytes, frameHeadBytes, FrameType } from "./codec/Frames.js"
import { readMethod } from "./codec/MethodCodec.js"

const plainField = (field: Field): unknown => (field.type === "A" ? field.value.map(plainField) : plain(field.value))

/** Tables without their types. */
const plain = (value: unknown): unknown =>
  value instanceof Map ? new Map(Array.from(value, ([name, field]) => [name, plainField(field)])) : value

const plainAll = (fields: object): object => Object.fromEntries(Object.entries(fields).map(([name, one]) => [name, plain(one)]))

const decode = (head: Buffer, sizeBytes: number): DecodedPacket => {
  const channel = head.readUInt16BE(1)
  const end = Math.min(head.length, sizeBytes - 1)
  if (head[0] === FrameType.heartbeat) return { type: "heartbeat", fields: {} }
  if (head[0] === FrameType.body)
    return { type: "body", fields: { channel, payload: payloadPreview(head.subarray(frameHeadBytes, end)) } }
  if (head[0] === FrameType.header) {
    const properties = plainAll(readProperties(head.subarray(beforeProperties, end)))
    return { type: "header", fields: { channel, bodySize: Number(head.readBigUInt64BE(frameHeadBytes + 4)), ...properties } }
  }
  const { name, ...fields } = readMethod(new ByteReader(head, frameHeadBytes, end))
  return { type: name, fields: { channel, ...plainAll(fields), ...("response" in fields && { response: "[redacted]" }) } }
}

const packetFormat = (): PacketFormat => ({
  protocol: "amqp",
  sizeAt: (bytes, at) => (bytes.length - at < frameHeadBytes ? 0 : bytes.readUInt32BE(at + 3) + frameExtraBytes),
  decode
})

interface Traced {
  readonly clientId: string
  readonly output: Connection
  readonly context: { readonly packets?: PacketWatches | undefined }
  tap: PacketTap | undefined
}

/** Begins or ends the recording, as the client's name is watched or not. */
export const followPacketTrace = (traced: Traced): void => {
  const { clientId, context, output, tap } = traced
  traced.tap = PacketTap.follow(tap, context.packets, { clientId, connection: output }, packetFormat)
}

/** From the frame whose payload begins at `start`, up to `end`. */
export const traceFrames = (tap: PacketTap, bytes: Buffer, start: number, end: number): void =>
  tap.received(bytes, start - frameHeadBytes, end)

/**
 * The frames of AMQP 1.0 for the packet trace.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { type PacketFormat, payloadPreview } from "@effectmq/network/clients/PacketTap"
import type { DecodedPacket } from "@effectmq/network/clients/PacketTraces"
import { compositeOf } from "../codec/amqp10/Composite.js"
import { frameSizeAt } from "../codec/amqp10/Frames.js"
import type { Pairs, Value } from "../codec/amqp10/Value.js"
import { readValue } from "../codec/amqp10/ValueReader.js"

const plainPairs = (pairs: Pairs) => new Map(pairs.map(([key, value]) => [String(plain(key)), plain(value)]))

const plainFields = (fields: object): object =>
  Object.fromEntries(Object.entries(fields).flatMap(([name, field]) => (field === undefined ? [] : [[name, plainField(field)]])))

const plain = (value: Value): unknown => {
  if (value.type === "map") return plainPairs(value.value)
  if (value.type === "list" || value.type === "array") return value.value.map(plain)
  if (value.type !== "described") return typeof value.value === "bigint" ? String(value.value) : value.value
  const known = compositeOf(value)
  return known === undefined ? plain(value.value) : plainFields(known)
}

const plainField = (field: unknown): unknown => {
  if (Array.isArray(field)) return Array.isArray(field[0]) ? plainPairs(field) : field
  return typeof field === "object" && !Buffer.isBuffer(field) ? plain(field as Value) : field
}

const decode = (head: Buffer): DecodedPacket => {
  const reader = new ByteReader(head, 4 * (head[4] as number))
  if (reader.remaining === 0) return { type: "heartbeat", fields: {} }
  const { kind, ...fields } = compositeOf(readValue(reader)) ?? { kind: "unknown" }
  const payload = reader.bytes(reader.remaining)
  // A later part of a request for a new token does not show what it is.
  const isSecret = payload.includes("/auth/tokens") || payload[0] !== 0
  const shown = payload.length === 0 ? {} : { payload: isSecret ? "[redacted]" : payloadPreview(payload) }
  return { type: kind, fields: { channel: head.readUInt16BE(6), ...plainFields(fields), ...shown } }
}

export const packetFormat = (): PacketFormat => ({ protocol: "amqp", sizeAt: frameSizeAt, decode })

/**
 * Encodes and decodes the frames that `@effectmq/schemas/rpc/RelayFrames` defines.
 */
import { Buffer } from "node:buffer"
import { RelayKind } from "@effectmq/schemas/rpc/RelayFrames"

export { RelayKind, RelayOpening, relayChannel, relayWindowBytes } from "@effectmq/schemas/rpc/RelayFrames"

const headerBytes = 5

export interface RelayFrame {
  readonly kind: number
  readonly connection: number
  readonly body: Buffer
}

const frame = (kind: number, connection: number, size: number): Buffer => {
  const bytes = Buffer.allocUnsafe(headerBytes + size)
  bytes[0] = kind
  bytes.writeUInt32BE(connection, 1)
  return bytes
}

export const dataFrame = (connection: number, bytes: Uint8Array, kind: number = RelayKind.data): Buffer => {
  const made = frame(kind, connection, bytes.length)
  made.set(bytes, headerBytes)
  return made
}

export const creditFrame = (connection: number, bytes: number): Buffer => {
  const made = frame(RelayKind.credit, connection, 4)
  made.writeUInt32BE(bytes, headerBytes)
  return made
}

export const textFrame = (kind: number, connection: number, text: string): Buffer => {
  const bytes = Buffer.from(text)
  const made = frame(kind, connection, bytes.length)
  made.set(bytes, headerBytes)
  return made
}

/** undefined: not one of these. */
export const readRelayFrame = (bytes: Uint8Array): RelayFrame | undefined => {
  if (bytes.length < headerBytes) return undefined
  const all = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const kind = all[0] as number
  if (kind < RelayKind.open || kind > RelayKind.back) return undefined
  const body = all.subarray(headerBytes)
  return kind === RelayKind.credit && body.length !== 4 ? undefined : { kind, connection: all.readUInt32BE(1), body }
}

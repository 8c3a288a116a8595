/**
 * The binary form of `commit` and `synced`. Every entry causes both messages, and as JSON they are almost as large as a small entry.
 * The first byte differs from that of an entry and of JSON.
 *
 *     commit:  u8 2, varlong index, varlong (index - floor)
 *     synced:  u8 3, varlong index, varlong flags (1: isWhole, 2: canOwn)
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { varlongSizeBytes, writeVarlong } from "@effectmq/bytes/Varint"
import type { OwnerMessage, ReplicaMessage } from "./JournalMessage.js"

type Commit = Extract<OwnerMessage, { is: "commit" }>
type Synced = Extract<ReplicaMessage, { is: "synced" }>

export const commitFormat = 2
export const syncedFormat = 3

const encode = (format: number, first: number, second: number): Buffer => {
  const bytes = Buffer.allocUnsafe(1 + varlongSizeBytes(first) + varlongSizeBytes(second))
  bytes[0] = format
  writeVarlong(bytes, writeVarlong(bytes, 1, first), second)
  return bytes
}

export const encodeCommit = ({ floor, index }: Commit): Buffer => encode(commitFormat, index, index - floor)

export const encodeSynced = ({ canOwn, index, isWhole }: Synced): Buffer =>
  encode(syncedFormat, index, (isWhole ? 1 : 0) | (canOwn ? 2 : 0))

const reader = new ByteReader()

/** Returns undefined for a frame of another format, and throws if the frame is truncated. */
export const decodeCommit = (frame: Uint8Array): Commit | undefined => {
  if (frame[0] !== commitFormat) return undefined
  const index = reader.reset(frame, 1).varlong()
  return { is: "commit", index, floor: index - reader.varlong() }
}

/** Returns undefined for a frame of another format, and throws if the frame is truncated. */
export const decodeSynced = (frame: Uint8Array): Synced | undefined => {
  if (frame[0] !== syncedFormat) return undefined
  const index = reader.reset(frame, 1).varlong()
  const flags = reader.varlong()
  return { is: "synced", index, isWhole: (flags & 1) !== 0, canOwn: (flags & 2) !== 0 }
}

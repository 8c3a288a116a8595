/**
 * What consumers say of themselves when they join: the first field is the topics they read. Later versions only add fields.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"

/** undefined where it is something else. */
export const subscribedTopics = (metadata: Uint8Array): ReadonlyArray<string> | undefined => {
  try {
    const reader = new ByteReader(metadata)
    reader.int16()
    const count = reader.int32()
    if (count < 0 || count * 2 > reader.remaining) return undefined
    return Array.from({ length: count }, () => reader.utf8(reader.int16()))
  } catch {
    return undefined
  }
}

/** How many topics `subscribedTopics` would decode, at most. */
export const subscriptionCount = (metadata: Buffer): number =>
  metadata.length < 6 ? 0 : Math.min(metadata.readUInt32BE(2), metadata.length / 2)

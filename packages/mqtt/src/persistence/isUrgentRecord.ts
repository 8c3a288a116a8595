/**
 * Finds the sessions that must be rebuilt before clients are served, without decoding their records. `SessionRecords.ts` has the layouts.
 *
 * Others depend on a session that has a will, an unfinished exchange, or a filter that begins with `$`. Such filters include shared and
 * exclusive subscriptions, and the stand-in does not match their topics. An unusual layout is urgent too, so that it is decoded at the start.
 */
import type { ByteReader } from "@effectmq/bytes/ByteReader"
import { decodeSubscription } from "../sessions/core/SessionRecords.js"

const dollar = 0x24
const hasWill = 2
/** If these retained messages were looked up later, a newer one would arrive twice: with them, and from the log. */
const replaysAtQos2 = 32 | 2

/** Leaves the reader at the incarnation. */
export const isUrgentHeader = (reader: ByteReader): boolean => {
  const layout = reader.uint8()
  reader.uint8()
  return (reader.uint8() & hasWill) !== 0 || layout !== 2
}

export const isUrgentProgress = (reader: ByteReader): boolean => {
  if (reader.uint8() !== 2) return true
  // The positions and the number of the next use come before the counts of inbound uses and of messages in flight.
  for (let left = reader.unsignedVarint() + 1; left > 0; left--) reader.varlong()
  return reader.unsignedVarint() > 0 || reader.unsignedVarint() > 0
}

export const isUrgentSubscription = ({ buffer, end, position }: ByteReader, firstByteOfFilter: number): boolean => {
  if (firstByteOfFilter === dollar || buffer[position] !== 1 || (buffer[position + 1] & replaysAtQos2) === replaysAtQos2)
    return true
  for (let at = position; at < end; at++)
    if (buffer[at] === dollar) return decodeSubscription(buffer.subarray(position, end)).filter?.[0] === "$"
  return false
}

/**
 * Finds the sessions that must be rebuilt before clients are served, without decoding their records. `SessionRecords.ts` has the layouts.
 *
 * Others depend on a session that has a will, an unfinished exchange, or a filter that begins with `$`. Such filters include shared and
 * exclusive subscriptions, and the stand-in does not match their topics. An unusual layout is urgent too, so that it is decoded at the start.
 * So is an offset past the end of the log, which must be corrected before the log grows (`withinLog`).
 */
import type { ByteReader } from "@effectmq/bytes/ByteReader"

const dollar = 0x24
const hasWill = 2
const hasIdentifier = 16
/** If these retained messages were looked up later, a newer one would arrive twice: with them, and from the log. */
const replaysAtQos2 = 32 | 2

/** Leaves the reader at the incarnation. */
export const isUrgentHeader = (reader: ByteReader): boolean => {
  const layout = reader.uint8()
  reader.uint8()
  return (reader.uint8() & hasWill) !== 0 || layout !== 2
}

/** Reads a list with an offset for each source. */
const isAnyPast = (reader: ByteReader, logEnds: ReadonlyArray<number>): boolean => {
  for (let source = 0, count = reader.unsignedVarint(); source < count; source++)
    if (reader.varlong() > logEnds[source]) return true
  return false
}

const isBacklogPast = (reader: ByteReader, logEnds: ReadonlyArray<number>): boolean => {
  reader.varlong()
  for (let source = 0, count = reader.unsignedVarint(); source < count; source++) {
    if (reader.varlong() > logEnds[source]) return true
    for (let left = reader.unsignedVarint(); left > 0; left--) reader.varlong()
  }
  return false
}

export const isUrgentProgress = (reader: ByteReader, logEnds: ReadonlyArray<number>): boolean => {
  if (reader.uint8() !== 2 || isAnyPast(reader, logEnds)) return true
  // The number of the next use comes before the counts of inbound uses and of messages in flight.
  reader.varlong()
  if (reader.unsignedVarint() > 0 || reader.unsignedVarint() > 0) return true
  // The number of the next hand-out comes before the count of replays.
  reader.varlong()
  if (reader.unsignedVarint() > 0) return true
  // The mark of an overtaken session comes before the cancelled offsets, which are rare.
  if (reader.remaining <= 1) return false
  reader.uint8()
  return reader.unsignedVarint() > 0 || (reader.remaining > 0 && isBacklogPast(reader, logEnds))
}

export const isUrgentSubscription = (reader: ByteReader, firstByteOfFilter: number, logEnds: ReadonlyArray<number>): boolean => {
  if (firstByteOfFilter === dollar || reader.uint8() !== 1) return true
  const flags = reader.uint8()
  if ((flags & hasIdentifier) !== 0) reader.varlong()
  if ((flags & replaysAtQos2) === replaysAtQos2 || isAnyPast(reader, logEnds)) return true
  // The rest is the rewritten filter.
  return reader.remaining > 0 && reader.unsignedVarint() > 0 && reader.uint8() === dollar
}

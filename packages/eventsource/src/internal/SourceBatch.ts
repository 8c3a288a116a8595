/**
 * The source ids of one batch of a destination, and how `SourceTable` stores them. Integers are zigzag varlongs.
 *
 * | key                        | value, version 1                                                          |
 * | -------------------------- | ------------------------------------------------------------------------- |
 * | destination, 0, a number   | u8 version, u8 1 if the batch is stored, offset, checksum, count, the ids |
 */
import type { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import type { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { type SourceId, sourceIdBytes } from "../SourceId.js"

export interface SourceBatch {
  /**
   * - `writing`: the append is under way.
   * - `doubtful`: the outcome of the append is unknown. Only the destination's shard can tell.
   * - `stored`: the destination has the batch, or has had it.
   * - `volatile`: the destination holds these messages in memory only, so their ids are not stored either.
   */
  state: "writing" | "doubtful" | "stored" | "volatile"
  /** The batch begins at or after this offset. Once it is stored, this is the offset that follows it. */
  offset: number
  /** The checksum in the header of the record batch, by which a recovery finds it. */
  readonly crc: number
  readonly sourceIds: Array<SourceId>
}

const version = 1

export const writeSourceBatch = (writer: ByteWriter, { crc, offset, sourceIds, state }: SourceBatch): void => {
  writer.uint8(version)
  writer.uint8(state === "stored" ? 1 : 0)
  writer.varlong(offset)
  writer.varlong(crc)
  writer.varlong(sourceIds.length)
  const bytes = Buffer.from(sourceIds.join(""), "latin1")
  writer.bytes(bytes, 0, bytes.length)
}

/** @throws BytesError */
export const readSourceBatch = (reader: ByteReader): SourceBatch => {
  const found = reader.uint8()
  if (found !== version) throw new BytesError(`a record of source ids of version ${found}`)
  const state = reader.uint8() === 1 ? "stored" : "doubtful"
  const offset = reader.varlong()
  const crc = reader.varlong()
  const bytes = reader.bytes(reader.varlong() * sourceIdBytes)
  const sourceIds: Array<SourceId> = []
  for (let at = 0; at < bytes.length; at += sourceIdBytes) sourceIds.push(bytes.toString("latin1", at, at + sourceIdBytes))
  return { state, offset, crc, sourceIds }
}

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
import { sourceIdAt, sourceIdBytes } from "./SourceId.js"
import { countOf, type IdBlock, idsPerBlock, noBlocks, type PackedIds, pushId, sizeOfBlock } from "./SourceIdSet.js"

export interface SourceBatch extends PackedIds {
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
}

const version = 1

const writeBlock = (writer: ByteWriter, block: IdBlock): void => {
  const sizeBytes = sizeOfBlock(block) * sourceIdBytes
  let at = writer.ensure(sizeBytes)
  writer.position = at + sizeBytes
  const bytes = writer.buffer.fill(block.first, at, at + sizeBytes, "latin1")
  for (let index = 0; index < idsPerBlock; index++) {
    if ((block.bits & (1 << index)) === 0) continue
    at += sourceIdBytes
    bytes[at - 1] += index
  }
}

export const writeSourceBatch = (writer: ByteWriter, batch: SourceBatch): void => {
  const { blocks, crc, offset, sourceIds, state } = batch
  writer.uint8(version)
  writer.uint8(state === "stored" ? 1 : 0)
  writer.varlong(offset)
  writer.varlong(crc)
  writer.varlong(countOf(batch))
  if (sourceIds.length > 0) writer.bytes(Buffer.from(sourceIds.join(""), "latin1"))
  for (const block of blocks ?? noBlocks) writeBlock(writer, block)
}

/** @throws BytesError */
export const readSourceBatch = (reader: ByteReader): SourceBatch => {
  const found = reader.uint8()
  if (found !== version) throw new BytesError(`a record of source ids of version ${found}`)
  const state = reader.uint8() === 1 ? "stored" : "doubtful"
  const offset = reader.varlong()
  const crc = reader.varlong()
  const bytes = reader.bytes(reader.varlong() * sourceIdBytes)
  const batch: SourceBatch = { state, offset, crc, sourceIds: [], blocks: undefined }
  for (let at = 0; at < bytes.length; at += sourceIdBytes) pushId(batch, sourceIdAt(bytes, at))
  return batch
}

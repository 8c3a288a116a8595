/**
 * Encodes and decodes the frames between shard groups that `@effectmq/schemas/rpc/PeerMessages` defines, apart from `ForwardFrame`.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { batchLayout } from "@effectmq/schemas/record/RecordBatch"
import { PeerMessage } from "@effectmq/schemas/rpc/PeerMessages"

export type { PeerMessage, NamedTenant } from "@effectmq/schemas/rpc/PeerMessages"

/** Takes the place of a retired tenant among those that a group has named. */
export const vacant = { name: "", log: "" }

export const encodeMessage = (message: PeerMessage): Buffer => Buffer.from(JSON.stringify(message))

/** Throws if the frame is invalid, which ends the connection. */
export const decodeMessage = (frame: Uint8Array): PeerMessage => parseChecked(PeerMessage, frame)

const brace = 0x7b
const offsetsMark = 1

export const isJsonMessage = (frame: Uint8Array): boolean => frame[0] === brace
export const isOffsets = (frame: Uint8Array): boolean => frame[0] === offsetsMark

export const encodeOffsets = (offsets: ReadonlyArray<number>): Buffer => {
  const writer = new ByteWriter({ sizeBytes: 16 + offsets.length * 2 })
  writer.uint8(offsetsMark)
  writer.uint32(offsets.length)
  let before = 0
  for (const offset of offsets) {
    writer.varlong(offset - before)
    before = offset
  }
  return writer.view()
}

export const decodeOffsets = (frame: Uint8Array): ReadonlyArray<number> => {
  const reader = new ByteReader(frame, 1)
  const offsets: Array<number> = []
  let offset = 0
  for (let left = reader.uint32(); left > 0; left--) {
    offset += reader.varlong()
    offsets.push(offset)
  }
  return offsets
}

/** The index of a batch's tenant. */
export const batchTenant = (batch: Buffer): number => Number(batch.readBigInt64BE(batchLayout.producerId))
/** The source of the log that holds a batch. */
export const batchSource = (batch: Buffer): number => batch.readInt32BE(batchLayout.baseSequence)

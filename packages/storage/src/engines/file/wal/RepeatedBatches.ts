/**
 * Keeps the write-ahead log from holding a batch twice. A batch that is already in the current file, inside a journal's entry, gets a frame
 * that only names its place: the position in the file and the size, as two 32-bit integers.
 *
 * Invariant: a frame refers only to earlier bytes of its own file, so it is never durable without them and needs no other file.
 */
import { batchLayout } from "@effectmq/schemas/record/RecordBatch"
import type { EmbeddedRange } from "../../../Shard.js"
import { lendRecords } from "../../../batches/FrameMemory.js"
import { giveBack } from "../../../batches/LentBatch.js"

interface Written {
  /** It is lent, so it stays equal to the file even if the entry is trimmed and given back first. */
  readonly bytes: Uint8Array
  /** The position of the batch in the file. */
  readonly position: number
}

const checksumOf = (batch: Uint8Array): number => {
  const at = batchLayout.crc
  return ((batch[at] << 24) | (batch[at + 1] << 16) | (batch[at + 2] << 8) | batch[at + 3]) ^ batch[7] ^ (batch[6] << 8)
}

export class RepeatedBatches {
  /** By checksum and base offset. Batches that collide are written in full. */
  readonly #writtenByChecksum = new Map<number, Written>()

  /** The log goes on in another file, or has taken back a write. */
  clear(): void {
    for (const { bytes } of this.#writtenByChecksum.values()) giveBack(bytes)
    this.#writtenByChecksum.clear()
  }

  note(outer: Uint8Array, range: EmbeddedRange, position: number): void {
    const bytes = outer.subarray(range.start, range.end)
    lendRecords(bytes)
    this.#writtenByChecksum.set(checksumOf(bytes), { bytes, position })
  }

  /** The payload of the frame that repeats the batch; undefined if the file does not have it. */
  take(batch: Uint8Array): Buffer | undefined {
    if (this.#writtenByChecksum.size === 0) return undefined
    const checksum = checksumOf(batch)
    const written = this.#writtenByChecksum.get(checksum)
    if (written === undefined || Buffer.compare(written.bytes, batch) !== 0) return undefined
    this.#writtenByChecksum.delete(checksum)
    giveBack(written.bytes)
    const payload = Buffer.allocUnsafe(8)
    payload.writeUInt32BE(written.position, 0)
    payload.writeUInt32BE(batch.length, 4)
    return payload
  }
}

/** The batch that a frame repeats. */
export const repeatedIn = (file: Buffer, payload: Buffer): Buffer =>
  file.subarray(payload.readUInt32BE(0), payload.readUInt32BE(0) + payload.readUInt32BE(4))

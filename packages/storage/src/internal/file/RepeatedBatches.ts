/**
 * Keeps the write-ahead log from holding a batch twice. A batch that is already in the current file, inside a journal's entry, gets a frame
 * that only names its place: the position in the file and the size, as two 32-bit integers.
 *
 * Invariant: a frame refers only to earlier bytes of its own file, so it is never durable without them and needs no other file.
 */
import { batchLayout } from "@effectmq/schemas/record/RecordBatch"
import type { EmbeddedRange } from "../../EmbeddedBatches.js"

interface Written {
  readonly outer: Uint8Array
  readonly range: EmbeddedRange
  /** The position of the range in the file. */
  readonly position: number
}

const checksumAt = (bytes: Uint8Array, start: number): number => {
  const at = start + batchLayout.crc
  return (
    ((bytes[at] << 24) | (bytes[at + 1] << 16) | (bytes[at + 2] << 8) | bytes[at + 3]) ^
    bytes[start + 7] ^
    (bytes[start + 6] << 8)
  )
}

export class RepeatedBatches {
  /** By checksum and base offset. Batches that collide are written in full. */
  readonly #writtenByChecksum = new Map<number, Written>()

  /** The log goes on in another file, or has taken back a write. */
  clear(): void {
    this.#writtenByChecksum.clear()
  }

  note(outer: Uint8Array, range: EmbeddedRange, position: number): void {
    this.#writtenByChecksum.set(checksumAt(outer, range.start), { outer, range, position })
  }

  /** The payload of the frame that repeats the batch; undefined if the file does not have it. */
  take(batch: Uint8Array): Buffer | undefined {
    if (this.#writtenByChecksum.size === 0) return undefined
    const checksum = checksumAt(batch, 0)
    const written = this.#writtenByChecksum.get(checksum)
    if (written === undefined) return undefined
    const { start, end } = written.range
    if (Buffer.compare(written.outer.subarray(start, end), batch) !== 0) return undefined
    this.#writtenByChecksum.delete(checksum)
    const payload = Buffer.allocUnsafe(8)
    payload.writeUInt32BE(written.position, 0)
    payload.writeUInt32BE(batch.length, 4)
    return payload
  }
}

/** The batch that a frame repeats. */
export const repeatedIn = (file: Buffer, payload: Buffer): Buffer =>
  file.subarray(payload.readUInt32BE(0), payload.readUInt32BE(0) + payload.readUInt32BE(4))

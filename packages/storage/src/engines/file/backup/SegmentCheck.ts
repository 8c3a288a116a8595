/**
 * Verifies the batches of a segment whose bytes pass by in order, as they do on their way into a backup.
 */
import {
  batchBaseOffset,
  batchEndOffset,
  batchHeaderSizeBytes,
  batchSizeBytes,
  validateBatch
} from "@effectmq/schemas/record/RecordBatch"

export class SegmentCheck {
  /** The position of the first damaged batch. Nothing behind it is checked. */
  damagedAt: number | undefined
  /** The position of the first batch that is not verified yet, and the bytes from there on. */
  private position = 0
  private pieces: Array<Uint8Array> = []
  private piecesBytes = 0
  private neededBytes = batchHeaderSizeBytes
  private nextOffset = 0

  /** `startOffset`: the records before it are deleted, so their checksums do not matter. */
  constructor(
    private readonly sizeBytes: number,
    private readonly startOffset: number
  ) {}

  push(piece: Uint8Array): void {
    if (this.damagedAt !== undefined || this.position >= this.sizeBytes) return
    this.pieces.push(piece)
    this.piecesBytes += piece.length
    if (this.piecesBytes < this.neededBytes) return
    let bytes = Buffer.concat(this.pieces)
    while (bytes.length >= batchHeaderSizeBytes && this.position < this.sizeBytes) {
      const sizeBytes = batchSizeBytes(bytes)
      const fits = sizeBytes >= batchHeaderSizeBytes && this.position + sizeBytes <= this.sizeBytes
      if (fits && sizeBytes > bytes.length) break
      if (!fits || !this.isSound(bytes.subarray(0, sizeBytes))) {
        this.damagedAt = this.position
        this.pieces = []
        return
      }
      this.nextOffset = batchEndOffset(bytes)
      this.position += sizeBytes
      bytes = bytes.subarray(sizeBytes)
    }
    this.pieces = [bytes]
    this.piecesBytes = bytes.length
    this.neededBytes = bytes.length < batchHeaderSizeBytes ? batchHeaderSizeBytes : batchSizeBytes(bytes)
  }

  private isSound(batch: Buffer): boolean {
    if (batchBaseOffset(batch) < this.nextOffset) return false
    return batchEndOffset(batch) <= this.startOffset || validateBatch(batch, 0, batch.length, "stored") === undefined
  }
}

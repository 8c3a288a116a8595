/**
 * The records that stay of a batch, and the batch that holds only them. They keep their offsets, timestamps and compression.
 */
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { varlongBytesMax, varlongSizeBytes } from "@effectmq/bytes/Varint"
import {
  batchCompression,
  batchHeaderSizeBytes,
  batchLayout,
  deleteHorizonAttribute,
  sealBatch,
  setMaxTimestamp
} from "@effectmq/schemas/record/RecordBatch"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { unpackedBytesMax } from "../DecompressBatch.js"
import { codecOf } from "../batches/Codecs.js"

/** The header alone, which still holds the offsets and the producer's sequence. No record needs its base timestamp, which takes `emptiedAtMs`. */
export const withoutRecords = (batch: Uint8Array, emptiedAtMs = -1): Buffer => {
  const empty = Buffer.from(batch.subarray(0, batchHeaderSizeBytes))
  empty[batchLayout.attributes + 1] &= ~(7 | deleteHorizonAttribute)
  empty.writeBigInt64BE(BigInt(Math.floor(emptiedAtMs)), batchLayout.baseTimestamp)
  sealBatch(empty, 0, empty.length, 0)
  return empty
}

const pastVarint = (bytes: Uint8Array, start: number): number => {
  let at = start
  while (bytes[at] >= 0x80) at++
  return at + 1
}

export class RetainedRecords {
  /** Start, end and timestamp of each. */
  private readonly records: Array<number> = []
  private sizeBytes = 0
  private minTimestampMs = Number.POSITIVE_INFINITY
  private maxTimestampMs = -1

  constructor(
    private readonly batch: Uint8Array,
    /** The same batch, decompressed. */
    private readonly plain: Uint8Array
  ) {}

  get count(): number {
    return this.records.length / 3
  }

  add({ end, start, timestampMs }: RecordCursor): void {
    this.records.push(start, end, timestampMs)
    this.sizeBytes += end - start
    this.minTimestampMs = Math.min(this.minTimestampMs, timestampMs)
    this.maxTimestampMs = Math.max(this.maxTimestampMs, timestampMs)
  }

  /** Timestamps are written relative to a horizon, which lengthens the records: they must stay readable. */
  canTake(horizonMs: number): boolean {
    const isExact = Number.isSafeInteger(this.minTimestampMs - horizonMs) && Number.isSafeInteger(this.maxTimestampMs)
    return isExact && this.sizeBytes + this.count * varlongBytesMax <= unpackedBytesMax
  }

  /** `horizonMs`: the delete horizon to set. */
  async toBatch(horizonMs: number | undefined): Promise<Buffer> {
    const compression = batchCompression(this.batch)
    const encoded = this.encode(horizonMs)
    const records = compression === "none" ? encoded : await codecOf(compression).pack(encoded)
    const batch = Buffer.concat([this.batch.subarray(0, batchHeaderSizeBytes), records])
    if (horizonMs !== undefined) {
      batch[batchLayout.attributes + 1] |= deleteHorizonAttribute
      batch.writeBigInt64BE(BigInt(horizonMs), batchLayout.baseTimestamp)
    }
    // Records without a timestamp go by that of their batch.
    if (this.maxTimestampMs >= 0 && Number.isSafeInteger(this.maxTimestampMs)) setMaxTimestamp(batch, this.maxTimestampMs)
    sealBatch(batch, 0, batch.length, this.count)
    return batch
  }

  private encode(horizonMs: number | undefined): Buffer {
    const { plain, records } = this
    const writer = new ByteWriter({ sizeBytes: this.sizeBytes + this.count * varlongBytesMax })
    for (let index = 0; index < records.length; index += 3) {
      const end = records[index + 1]
      let from = records[index]
      if (horizonMs !== undefined) {
        const attributesAt = pastVarint(plain, from)
        const deltaMs = records[index + 2] - horizonMs
        from = pastVarint(plain, attributesAt + 1)
        writer.varint(1 + varlongSizeBytes(deltaMs) + end - from)
        writer.uint8(plain[attributesAt])
        writer.varlong(deltaMs)
      }
      writer.bytes(plain, from, end)
    }
    return writer.view()
  }
}

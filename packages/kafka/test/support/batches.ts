/**
 * Record batches as producers write them, with every codec, and with the defects that a broker must find.
 */
import { createRequire } from "node:module"
import { gzipSync, zstdCompressSync } from "node:zlib"
import { batchHeaderSizeBytes, batchLayout, batchSizeBytes, sealBatch } from "@effectmq/schemas/record/RecordBatch"
import { type FinishOptions, RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"

const load = createRequire(import.meta.url)

/** In the order of their numbers. */
export const codecs = ["none", "gzip", "snappy", "lz4", "zstd"] as const
export type Codec = (typeof codecs)[number]

const packers: Record<Codec, (bytes: Buffer) => Buffer> = {
  none: (bytes) => bytes,
  gzip: (bytes) => gzipSync(bytes, { level: 1 }),
  snappy: (bytes) => load("snappy").compressSync(bytes),
  lz4: (bytes) => load("lz4-napi").compressFrameSync(bytes),
  zstd: (bytes) => zstdCompressSync(bytes)
}

export type Defect =
  "checksum" | "more-counted" | "fewer-counted" | "cut-off" | "garbage" | "control" | "last-offset" | "max-timestamp"

export interface BatchPlan {
  /** A value is given by its size; null is null. */
  readonly records: ReadonlyArray<readonly [key: string | null, valueBytes: number | null, timestampMs: number]>
  readonly codec?: Codec
  readonly producer?: FinishOptions | undefined
  readonly defect?: Defect | undefined
}

/** `change` is given the encoded records before they are compressed. */
export const buildBatch = (
  { codec = "none", defect, producer, records }: BatchPlan,
  change = (bytes: Buffer) => bytes
): Buffer => {
  const builder = new RecordBatchBuilder()
  for (const [key, size, timestampMs] of records) {
    builder.append(timestampMs, key ?? undefined, size === null ? undefined : Buffer.alloc(size, "value"))
  }
  const plain = builder.finish(producer)
  const packed = packers[codec](change(plain.subarray(batchHeaderSizeBytes, defect === "cut-off" ? -1 : undefined)))
  const batch = Buffer.concat([
    plain.subarray(0, batchHeaderSizeBytes),
    defect === "garbage" ? Buffer.from("no records") : packed
  ])
  const count = records.length + (defect === "more-counted" ? 1 : defect === "fewer-counted" ? -1 : 0)
  batch[batchLayout.attributes + 1] |= codecs.indexOf(codec) | (defect === "control" ? 0x20 : 0)
  batch.writeInt32BE(defect === "last-offset" ? count : count - 1, batchLayout.lastOffsetDelta)
  if (defect === "max-timestamp") batch.writeBigInt64BE(BigInt(records[0][2]), batchLayout.maxTimestamp)
  sealBatch(batch, 0, batch.length, count)
  if (defect === "checksum") batch[batchLayout.crc] ^= 1
  return batch
}

/** The whole batches in the records of an answer. */
export const splitBatches = (bytes: Buffer): Array<Buffer> => {
  const batches: Array<Buffer> = []
  for (let at = 0; at + batchHeaderSizeBytes <= bytes.length; at += batchSizeBytes(bytes, at)) {
    if (at + batchSizeBytes(bytes, at) <= bytes.length) batches.push(bytes.subarray(at, at + batchSizeBytes(bytes, at)))
  }
  return batches
}

/**
 * The codec in which a topic stores its batches, as its settings `compression.type` and `compression.<codec>.level` name it.
 */
import type { TopicConfig } from "@effectmq/schemas/metadata/Topic"
import { batchHeaderSizeBytes, type Compression } from "@effectmq/schemas/record/RecordBatch"
import { codecOf } from "../batches/Codecs.js"
import { withPackedRecords } from "../batches/withPackedRecords.js"
import { unpackedBytesMax } from "../DecompressBatch.js"

export interface TopicCompression {
  readonly codec: Compression
  readonly level: number | undefined
}

export const compressionTypes: ReadonlyArray<string> = ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]

export const compressionLevels = {
  gzip: { fallback: -1, min: -1, max: 9 },
  zstd: { fallback: 3, min: -131_072, max: 22 }
} as const

/** Above this, zstd takes hundreds of MiB for a large batch. */
const usedLevelMax = 19

/** undefined keeps the producer's codec. Invalid values are ignored, because other tools and earlier releases have stored them unchecked. */
export const compressionOf = ({ settings }: Pick<TopicConfig, "settings">): TopicCompression | undefined => {
  const textOf = (name: string) => settings?.find(({ key }) => key === name)?.value ?? ""
  const type = textOf("compression.type")
  if (type === "producer" || !compressionTypes.includes(type)) return undefined
  if (type !== "gzip" && type !== "zstd")
    return { codec: type === "uncompressed" ? "none" : (type as Compression), level: undefined }
  const text = textOf(`compression.${type}.level`)
  const { max, min } = compressionLevels[type]
  const isValid = /^-?\d{1,19}$/.test(text) && Number(text) >= min && Number(text) <= max
  return { codec: type, level: isValid ? Math.min(Number(text), usedLevelMax) : undefined }
}

/** Fewer bytes of records do not pay for the frame of a codec. */
const packedBytesMin = 128
/** A larger batch stays plain, so its engine refuses it. Compressed, it could be stored although no reader may decompress it. */
const packedBytesMax = unpackedBytesMax / 4
/** A higher level, or any but the lowest for a larger batch, would hold up the event loop for tens of milliseconds. */
const inlineLevelMax = 6
const inlineBytesMax = 256 * 1024

/**
 * Compresses a plain batch that the broker has built, on the calling thread, because its writers append it in the same turn.
 * Returns the same batch if it would not get smaller, or if this platform lacks the codec.
 */
export const compressBatch = <Batch extends Uint8Array>(
  batch: Batch,
  compression: TopicCompression | undefined
): Batch | Buffer => {
  const recordBytes = batch.length - batchHeaderSizeBytes
  if (compression === undefined || compression.codec === "none") return batch
  if (recordBytes < packedBytesMin || recordBytes > packedBytesMax) return batch
  const { codec, level } = compression
  const isLarge = recordBytes > inlineBytesMax
  const isDefault = level === undefined || (codec === "gzip" && level < 0)
  const usedLevel = isDefault ? (isLarge ? 1 : undefined) : Math.min(level, isLarge ? 1 : inlineLevelMax)
  let packed: Buffer
  try {
    packed = codecOf(codec).packNow(Buffer.from(batch.buffer, batch.byteOffset + batchHeaderSizeBytes, recordBytes), usedLevel)
  } catch {
    return batch
  }
  return packed.length < recordBytes ? withPackedRecords(batch, packed, codec) : batch
}

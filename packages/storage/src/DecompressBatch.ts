/**
 * Makes the records of a compressed batch readable. All functions throw `BytesError` where they cannot be unpacked.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import { batchCompression, batchHeaderSizeBytes, batchSizeBytes, type Compression } from "@effectmq/schemas/record/RecordBatch"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import { threadShares } from "@effectmq/runtime/memory/threadShares"
import { codecOf } from "./batches/Codecs.js"
import { withPackedRecords } from "./batches/withPackedRecords.js"

/** The maximum decompressed size of a batch's records. */
export const unpackedBytesMax = 64 * 1024 * 1024

/** The maximum size to decompress on the event loop if the thread pool can be used instead. It takes a few milliseconds. */
export const unpackedInlineBytesMax = 4 * 1024 * 1024

const recordsOf = (batch: Uint8Array): Buffer =>
  Buffer.from(batch.buffer, batch.byteOffset + batchHeaderSizeBytes, batchSizeBytes(batch) - batchHeaderSizeBytes)

/**
 * A small batch can make a large buffer, which the count of received bytes does not show. A codec that has given up at `bytesMax` may have
 * left as much garbage.
 */
const reported = (unpacked: Buffer | undefined, bytesMax: number): Buffer | undefined => {
  noteAllocated(unpacked?.length ?? bytesMax)
  return unpacked
}

const unreadable = (batch: Uint8Array, error: unknown): BytesError =>
  error instanceof BytesError
    ? error
    : new BytesError(`cannot decompress a batch with compression ${batchCompression(batch)}: ${String(error)}`)

/** Returns the records of a batch without its header, or undefined if they are compressed and could exceed `bytesMax`. */
export const unpackRecords = (batch: Uint8Array, bytesMax: number): Buffer | undefined => {
  const compression = batchCompression(batch)
  try {
    return compression === "none" ? recordsOf(batch) : reported(codecOf(compression).unpack(recordsOf(batch), bytesMax), bytesMax)
  } catch (error) {
    throw unreadable(batch, error)
  }
}

/**
 * Decompresses the records of a batch into pooled memory, which the caller returns with `leaveFrame` of `FrameMemory`. Returns undefined
 * if that is not possible for this batch. The caller then uses `unpackRecords`.
 */
export const unpackRecordsPooled = (batch: Uint8Array, bytesMax: number): Buffer | undefined => {
  const compression = batchCompression(batch)
  try {
    return compression === "none" ? undefined : codecOf(compression).unpackPooled?.(recordsOf(batch), bytesMax)
  } catch (error) {
    throw unreadable(batch, error)
  }
}

/** Decompresses raw bytes. Returns undefined if the result could exceed `bytesMax`. Throws the codec's own errors. */
export const unpackBytes = (compression: Compression, packed: Buffer, bytesMax: number): Buffer | undefined =>
  codecOf(compression).unpack(packed, bytesMax)

/** Like `unpackBytes`, but on the thread pool, and it throws `BytesError`. */
export const unpackBytesAsync = async (
  compression: Compression,
  packed: Buffer,
  bytesMax: number
): Promise<Buffer | undefined> => {
  try {
    return reported(await codecOf(compression).unpackAsync(packed, bytesMax), bytesMax)
  } catch (error) {
    throw new BytesError(`cannot decompress ${compression}: ${String(error)}`)
  }
}

/** Decompresses the records of a batch on the thread pool, or returns undefined if they could exceed `bytesMax`. */
export const unpackRecordsAsync = async (batch: Uint8Array, bytesMax: number = unpackedBytesMax): Promise<Buffer | undefined> => {
  try {
    return reported(await codecOf(batchCompression(batch)).unpackAsync(recordsOf(batch), bytesMax), bytesMax)
  } catch (error) {
    throw unreadable(batch, error)
  }
}

const withRecords = (batch: Uint8Array, records: Buffer | undefined): Buffer => {
  if (records === undefined) throw new BytesError(`the records of a batch decompress to more than ${unpackedBytesMax} bytes`)
  noteAllocated(records.length)
  return withPackedRecords(batch, records, "none")
}

/** Returns the batch without compression, or the same batch if it has none. Throws if the result would exceed `unpackedBytesMax`. */
export const decompressBatch = (batch: Uint8Array): Uint8Array =>
  batchCompression(batch) === "none" ? batch : withRecords(batch, unpackRecords(batch, unpackedBytesMax))

/** The size of a batch is not known before it is decompressed, and it then takes twice that size. So they take turns. */
const largeBatches = new FairQueue({
  runningMax: () => Math.max(1, Math.floor(threadShares.decompression / (2 * unpackedBytesMax)))
})

/** Like `decompressBatch`, but a large batch is decompressed on the thread pool. */
export const decompressBatchAsync = async (batch: Uint8Array): Promise<Uint8Array> => {
  if (batchCompression(batch) === "none") return batch
  const records = unpackRecords(batch, unpackedInlineBytesMax)
  if (records !== undefined) return withRecords(batch, records)

  let leave = (): void => {}
  await new Promise((begin) => (leave = largeBatches.enter({ tenant: "" }, begin)))
  try {
    return withRecords(batch, await unpackRecordsAsync(batch))
  } finally {
    leave()
  }
}

/** Replaces the records of a batch with the same number of other records. By default, it uses the batch's compression. */
export const repackBatch = async (
  batch: Uint8Array,
  records: Buffer,
  compression: Compression = batchCompression(batch),
  level?: number
): Promise<Buffer> => {
  const packed = compression === "none" ? records : await codecOf(compression).pack(records, level)
  return withPackedRecords(batch, packed, compression)
}

/**
 * Whether the records of a produce request are one batch that may be stored. This looks at its header, `RecordCheck` at its
 * records, and the shard at its checksum.
 */
import {
  batchCompression,
  batchHeaderSizeBytes,
  batchLayout,
  batchMagic,
  batchRecordCount,
  batchLastOffsetDelta,
  batchSizeBytes,
  controlAttribute,
  transactionalAttribute
} from "@effectmq/schemas/record/RecordBatch"
import { ErrorCode } from "../codec/ErrorCode.js"
import { limits } from "../limits.js"

export interface BatchProblem {
  readonly errorCode: number
  readonly message: string
  /** For the log, if `message` can quote a record. */
  readonly summary?: string | undefined
  /** The records at fault, by their place in the batch. */
  readonly recordIndexes?: ReadonlyArray<number>
}

const problem = (errorCode: number, message: string): BatchProblem => ({ errorCode, message })

const empty = problem(ErrorCode.invalidRecord, "a produce request must contain records")
const notOne = problem(ErrorCode.invalidRecord, "only one record batch per partition is allowed in a request")
const short = problem(ErrorCode.corruptMessage, "the record batch is truncated")
const oldFormat = problem(ErrorCode.invalidRecord, "only record batches of version 2 are supported")
const miscounted = problem(ErrorCode.invalidRecord, "the batch's record count does not match its last offset")
const control = problem(ErrorCode.invalidRecord, "clients may not write control records")
const anonymous = problem(ErrorCode.invalidRecord, "a transactional batch must have a producer id")
const unknownCodec = problem(ErrorCode.unsupportedCompressionType, "unknown compression type")
const zstdTooEarly = problem(ErrorCode.unsupportedCompressionType, "zstd needs version 7 of Produce")
const reserved = problem(ErrorCode.invalidRecord, "the batch has unknown attributes")
const tooMany = problem(ErrorCode.messageTooLarge, `a batch has at most ${limits.recordsPerBatchMax} records`)
const linkedBlocks = problem(ErrorCode.invalidRecord, "Java consumers cannot read lz4 whose blocks depend on each other")
const strangeProducer = problem(ErrorCode.invalidRecord, "unknown producer id")
const tooLarge = problem(ErrorCode.messageTooLarge, "the batch exceeds the topic's size limit")

const lz4FlagsAt = batchHeaderSizeBytes + 4
const lz4IndependentBit = 0x20
/** The first version of Produce whose batches may be compressed with zstd. */
const zstdSince = 7

export const checkBatch = (records: Buffer, version: number, bytesMax: number): BatchProblem | undefined => {
  if (records.length === 0) return empty
  if (records.length < batchHeaderSizeBytes) return short
  if (records[batchLayout.magic] !== batchMagic) return oldFormat
  const size = batchSizeBytes(records)
  if (size > records.length || size < batchHeaderSizeBytes) return short
  if (size < records.length) return notOne
  const compression = batchCompression(records)
  if (compression === "zstd" && version < zstdSince) return zstdTooEarly
  if (size > bytesMax) return tooLarge
  const count = batchRecordCount(records)
  if (count < 1 || batchLastOffsetDelta(records) !== count - 1) return miscounted
  if (records[batchLayout.attributes] !== 0) return reserved
  // Snapshots and indexes hold no number above 2^53.
  if (records.readInt32BE(batchLayout.producerId) >= 2 ** (53 - 32)) return strangeProducer
  if (count > limits.recordsPerBatchMax) return tooMany
  const attributes = records[batchLayout.attributes + 1] as number
  if ((attributes & controlAttribute) !== 0) return control
  if ((attributes & transactionalAttribute) !== 0 && records.readInt8(batchLayout.producerId) < 0) return anonymous
  if (compression === "unknown") return unknownCodec
  if (compression === "lz4" && (records[lz4FlagsAt] & lz4IndependentBit) === 0) return linkedBlocks
  return undefined
}

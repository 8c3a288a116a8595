/**
 * Whether the records of a produce request are one batch that may be stored. Its checksum is looked at by the shard. It is decoded,
 * and changed, only if its greatest timestamp is missing.
 */
import {
  batchBaseTimestampMs,
  batchCompression,
  batchHeaderSizeBytes,
  batchLayout,
  batchMagic,
  batchMaxTimestampMs,
  batchRecordCount,
  batchLastOffsetDelta,
  batchSizeBytes
} from "@effectmq/schemas/record/RecordBatch"
import { ErrorCode } from "../codec/ErrorCode.js"
import { repairTimestamp } from "./repairTimestamp.js"
import type { TopicLimits } from "./topicConfigs.js"

export interface BatchProblem {
  readonly errorCode: number
  readonly message: string
}

const problem = (errorCode: number, message: string): BatchProblem => ({ errorCode, message })

const empty = problem(ErrorCode.invalidRecord, "a produce request must hold records")
const notOne = problem(ErrorCode.invalidRecord, "a partition takes one record batch in a request")
const short = problem(ErrorCode.corruptMessage, "the record batch is cut off")
const oldFormat = problem(ErrorCode.invalidRecord, "only record batches of version 2 are taken")
const miscounted = problem(ErrorCode.invalidRecord, "the batch's count and its last offset do not agree")
const control = problem(ErrorCode.invalidRecord, "clients may not write control records")
const transactional = problem(ErrorCode.invalidTxnState, "this broker has no transactions")
const unknownCodec = problem(ErrorCode.unsupportedCompressionType, "the compression is not known")
const zstdTooEarly = problem(ErrorCode.unsupportedCompressionType, "zstd needs version 7 of Produce")
const reserved = problem(ErrorCode.invalidRecord, "the batch has attributes that nobody has given a meaning")
const future = problem(ErrorCode.invalidTimestamp, "a record is further ahead of the broker's clock than the topic allows")
const past = problem(ErrorCode.invalidTimestamp, "a record is further behind the broker's clock than the topic allows")
const strangeProducer = problem(ErrorCode.invalidRecord, "the producer id is none that this broker gives")
const tooLarge = problem(ErrorCode.messageTooLarge, "the batch is larger than the topic takes")

const transactionalBit = 0x10
const controlBit = 0x20
/** The first version of Produce whose batches may be compressed with zstd. */
const zstdSince = 7

export const checkBatch = (
  records: Buffer,
  version: number,
  bytesMax: number,
  nowMs: number,
  { aheadMsMax, behindMsMax }: Pick<TopicLimits, "aheadMsMax" | "behindMsMax">
): BatchProblem | undefined => {
  if (records.length === 0) return empty
  if (records.length < batchHeaderSizeBytes) return short
  if (records[batchLayout.magic] !== batchMagic) return oldFormat
  const size = batchSizeBytes(records)
  if (size > records.length || size < batchHeaderSizeBytes) return short
  if (size < records.length) return notOne
  if (size > bytesMax) return tooLarge
  const count = batchRecordCount(records)
  if (count < 1 || batchLastOffsetDelta(records) !== count - 1) return miscounted
  if (records[batchLayout.attributes] !== 0) return reserved
  // Snapshots and indexes hold no number above 2^53.
  if (records.readInt32BE(batchLayout.producerId) >= 2 ** (53 - 32)) return strangeProducer
  repairTimestamp(records, nowMs)
  // Without a bound the timestamp is written over.
  const latestMs = Number.isFinite(aheadMsMax) ? Math.min(nowMs + aheadMsMax, Number.MAX_SAFE_INTEGER) : aheadMsMax
  if (batchMaxTimestampMs(records) > latestMs) return future
  if (behindMsMax !== Number.POSITIVE_INFINITY && batchBaseTimestampMs(records) < nowMs - behindMsMax) return past
  const attributes = records[batchLayout.attributes + 1] as number
  if ((attributes & controlBit) !== 0) return control
  if ((attributes & transactionalBit) !== 0) return transactional
  const compression = batchCompression(records)
  if (compression === "unknown") return unknownCodec
  return compression === "zstd" && version < zstdSince ? zstdTooEarly : undefined
}

/**
 * One walk over the records of a produced batch. Every consumer must be able to read them: one that cannot stops at the batch for good.
 * It also checks what only the records tell: timestamps, keys on a compacted topic, and rights on a bound one.
 *
 * Every produced record passes here, so it reads the bytes in place and makes no object.
 */
import { messageTooLarge } from "@effectmq/security/accounts/core/TenantAccount"
import { BytesError } from "@effectmq/bytes/BytesError"
import { streamTopicOf } from "@effectmq/messaging/topics/core/StreamTopic"
import { streamKeyOf } from "@effectmq/messaging/bound/StreamRecord"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchBaseTimestampMs, batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import { compacts } from "@effectmq/storage/Shard"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { Client } from "../sessions/Session.js"
import type { BatchProblem } from "../records/checkBatch.js"
import { mayPublish } from "../access/rights.js"
import { topicLimits } from "../configs/topicConfigs.js"
import { limits } from "../limits.js"

export const delayHeader = "effectmq-delay-ms"

const noTimestamp = -1
/** No batch is this large, and V8 needs no object for the number. */
const anyValueBytesMax = 2 ** 30 - 1

const denied = {
  errorCode: ErrorCode.topicAuthorizationFailed,
  message: "the client may not publish to the MQTT topic of a record"
}
const mistimed = {
  errorCode: ErrorCode.invalidTimestamp,
  message: "a record's timestamp is outside the range that the topic allows"
}
const keyless = { errorCode: ErrorCode.invalidRecord, message: "a record of a compacted topic needs a key" }
const oversized = { errorCode: ErrorCode.messageTooLarge, message: "a record is too large for its tenant" }
/** The first that any record has is that of the batch. */
const problems: ReadonlyArray<BatchProblem> = [denied, oversized, mistimed, keyless]

/**
 * Reads a varint of up to three bytes. The lowest two bits of the result are its size, and the others its value. The size is 0 for any other.
 * Beyond the end a byte is undefined, which fails every comparison.
 */
const shortVarint = (bytes: Buffer, at: number): number => {
  const first = bytes[at]
  if (first < 0x80) return (((first >>> 1) ^ -(first & 1)) << 2) | 1
  const second = bytes[at + 1]
  const low = ((first & 0x7f) >>> 1) | ((second & 0x7f) << 6)
  if (second < 0x80) return ((low ^ -(first & 1)) << 2) | 2
  const third = bytes[at + 2]
  return third < 0x80 ? (((low | (third << 13)) ^ -(first & 1)) << 2) | 3 : 0
}

export class RecordCheck {
  /** -1 where no record has a timestamp. */
  maxTimestampMs = noTimestamp
  /** A record has the header that delays it. */
  hasDelays = false
  private at = 0
  private index = 0
  private rank = problems.length
  private readonly recordIndexes: Array<number> = []
  private readonly valueBytesMax: number

  constructor(
    private readonly batch: Buffer,
    /** Its records, unpacked. */
    private readonly bytes: Buffer,
    private readonly topic: Topic,
    private readonly client: Client,
    private readonly nowMs: number
  ) {
    this.valueBytesMax = client.account?.quota().messageBytesMax ?? anyValueBytesMax
  }

  get problem(): BatchProblem | undefined {
    if (this.rank === problems.length) return undefined
    const problem = problems[this.rank]
    const message = problem === oversized ? messageTooLarge(this.valueBytesMax) : problem.message
    return { ...problem, message, recordIndexes: this.recordIndexes }
  }

  /** Checks about so many more bytes; true when all are checked. Throws `BytesError` where the records cannot be read. */
  advance(bytesMax: number): boolean {
    const { batch, bytes, nowMs, topic } = this
    const { aheadMsMax, behindMsMax, hasAppendTime } = topicLimits(topic)
    // Indexes hold no number beyond 2^53.
    const earliestMs = Math.max(nowMs - behindMsMax, Number.MIN_SAFE_INTEGER)
    const latestMs = Math.min(nowMs + aheadMsMax, Number.MAX_SAFE_INTEGER)
    const needsKeys = compacts(topic.cleanup)
    const { mqttFilter } = topic
    const baseMs = batchBaseTimestampMs(batch)
    const count = batchRecordCount(batch)
    const stop = this.at + bytesMax
    if (mqttFilter === undefined) this.passSimple(count, stop, needsKeys ? 0 : -1, baseMs, earliestMs, latestMs)
    let { maxTimestampMs } = this
    for (; this.index < count && this.at < stop; this.index++) {
      const end = this.varint() + this.at
      if (end > bytes.length) throw new BytesError(`record ${this.index} is truncated`)
      this.at++
      const timestampMs = baseMs + this.varlong()
      if (this.varint() !== this.index) throw new BytesError(`record ${this.index} has a wrong offset`)
      const keySize = this.skipBytes()
      const keyEnd = this.at
      const valueSize = this.skipBytes()
      const headerCount = this.varint()
      if (headerCount !== 0) this.skipHeaders(headerCount)
      if (this.at !== end) throw new BytesError(`record ${this.index} has a wrong length`)
      if (timestampMs > maxTimestampMs) maxTimestampMs = timestampMs
      if (mqttFilter !== undefined && !this.mayPublish(mqttFilter, keySize, keyEnd)) this.refuse(denied)
      else if (valueSize > this.valueBytesMax && this.client.account?.sizeRefusal(valueSize) !== undefined) this.refuse(oversized)
      else if (needsKeys && keySize < 0) this.refuse(keyless)
      else if ((timestampMs > latestMs || timestampMs < earliestMs) && timestampMs !== noTimestamp && !hasAppendTime) {
        this.refuse(mistimed)
      }
    }
    this.maxTimestampMs = maxTimestampMs
    if (this.index < count) return false
    if (this.at !== bytes.length) throw new BytesError("bytes after the last record")
    return true
  }

  /** Passes valid records without headers and with short numbers, which most batches consist of. It stops before any other record. */
  private passSimple(
    count: number,
    stop: number,
    keySizeMin: number,
    baseMs: number,
    earliestMs: number,
    latestMs: number
  ): void {
    const { bytes, valueBytesMax } = this
    let { at, index, maxTimestampMs } = this
    for (; index < count && at < stop; index++) {
      const length = shortVarint(bytes, at)
      let next = at + (length & 3)
      const end = next + (length >> 2)
      const time = shortVarint(bytes, ++next)
      const offset = shortVarint(bytes, (next += time & 3))
      const key = shortVarint(bytes, (next += offset & 3))
      const value = shortVarint(bytes, (next += (key & 3) + Math.max(key >> 2, 0)))
      next += (value & 3) + Math.max(value >> 2, 0)
      if (length === 0 || time === 0 || offset === 0 || key === 0 || value === 0 || value >> 2 > valueBytesMax) break
      if (offset >> 2 !== index || key >> 2 < keySizeMin || value >> 2 < -1 || next + 1 !== end || bytes[next] !== 0) break
      const timestampMs = baseMs + (time >> 2)
      if (timestampMs > latestMs || timestampMs < earliestMs) break
      if (timestampMs > maxTimestampMs) maxTimestampMs = timestampMs
      at = end
    }
    this.at = at
    this.index = index
    this.maxTimestampMs = maxTimestampMs
  }

  private mayPublish(filter: string, keySize: number, keyEnd: number): boolean {
    const key = streamKeyOf({ key: keySize < 0 ? undefined : this.bytes.subarray(keyEnd - keySize, keyEnd) })
    return mayPublish(this.client, streamTopicOf(filter, this.topic.name, key))
  }

  private refuse(problem: BatchProblem): void {
    this.rank = Math.min(this.rank, problems.indexOf(problem))
    if (this.recordIndexes.length < limits.recordErrorsMax) this.recordIndexes.push(this.index)
  }

  private skipHeaders(count: number): void {
    if (count < 0 || count > limits.headersPerRecordMax) throw new BytesError(`record ${this.index} has ${count} headers`)
    for (let left = count; left > 0; left--) {
      const size = this.skipBytes()
      if (size < 0) throw new BytesError(`record ${this.index} has a header without a name`)
      if (size === delayHeader.length) this.hasDelays ||= this.bytes.toString("latin1", this.at - size, this.at) === delayHeader
      this.skipBytes()
    }
  }

  /** Returns their size; -1 is null. */
  private skipBytes(): number {
    const size = this.varint()
    if (size > 0) this.at += size
    else if (size < -1) throw new BytesError(`record ${this.index} has a negative length`)
    return size
  }

  private varint(): number {
    return this.number(5, 2 ** 31 - 1) | 0
  }

  private varlong(): number {
    return this.number(10, Number.MAX_SAFE_INTEGER - 1)
  }

  private number(sizeMax: number, magnitudeMax: number): number {
    const short = shortVarint(this.bytes, this.at)
    if (short === 0) return this.longNumber(sizeMax, magnitudeMax)
    this.at += short & 3
    return short >> 2
  }

  private longNumber(sizeMax: number, magnitudeMax: number): number {
    const { at: start, bytes } = this
    const end = Math.min(start + sizeMax, bytes.length)
    let magnitude = (bytes[start] & 0x7f) >>> 1
    for (let at = start + 1, unit = 64; at < end; at++, unit *= 128) {
      magnitude += (bytes[at] & 0x7f) * unit
      if (magnitude > magnitudeMax) break
      if (bytes[at] >= 0x80) continue
      this.at = at + 1
      return (bytes[start] & 1) === 1 ? -magnitude - 1 : magnitude
    }
    throw new BytesError(`record ${this.index} is truncated, or has a number that is too large`)
  }
}

/**
 * Decides whether a produced batch is stored, within the connection's budgets.
 *
 * An ordinary batch is checked at once. One that unpacks to more than a few MiB is unpacked on the thread pool, one at a time for the whole
 * server, so that memory stays bounded however many arrive. Long walks over records yield.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchCompression, batchRecordCount, validateBatch } from "@effectmq/schemas/record/RecordBatch"
import {
  decompressBatchAsync,
  repackBatch,
  unpackedInlineBytesMax,
  unpackRecords,
  unpackRecordsAsync,
  unpackRecordsPooled
} from "@effectmq/storage/DecompressBatch"
import { leaveFrame } from "@effectmq/storage/batches/FrameMemory"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { type BatchProblem, checkBatch } from "../records/checkBatch.js"
import { stampBatch } from "../records/stampBatch.js"
import { topicLimits } from "../configs/topicConfigs.js"
import type { HoldDelayed } from "./DelayedRecords.js"
import { batchOfMessageSet } from "./batchOfMessageSet.js"
import { isMessageSet } from "../codec/MessageSet.js"
import { passBatch, PassedBatch } from "./passBatch.js"
import { producedBytesMax } from "./producedBytesMax.js"
import { RecordCheck } from "./RecordCheck.js"

/** undefined: the batch is ready to be appended as it came. */
export type Verdict = BatchProblem | PassedBatch | undefined

export interface BatchTarget {
  readonly partition: number
  /**
   * False if the partition will answer the batch without storing it, as it does for a retry. Asked before anything that stores records
   * elsewhere, namely interceptors and delays, which are then skipped.
   */
  isStored(): boolean
}

const damaged = { errorCode: ErrorCode.corruptMessage, message: "the batch has an invalid checksum" }
const tooLarge = (bytesMax: number) => ({
  errorCode: ErrorCode.messageTooLarge,
  message: `the batch decompresses to more than ${bytesMax} bytes`
})
const tooLargeAsStored = {
  errorCode: ErrorCode.messageTooLarge,
  message: "with the topic's compression.type the batch exceeds the topic's size limit"
}
/** Producers retry. */
const noMemory = { errorCode: ErrorCode.requestTimedOut, message: "memory budget exhausted: cannot decompress the batch" }

/** Records are walked in steps of this size. A check of rights costs a hundred times what reading a record does. */
const stepBytesOf = ({ mqttFilter }: Topic): number => (mqttFilter === undefined ? 1024 * 1024 : 16 * 1024)
const stepUnits = 2048

/** Only zstd has higher ones. One batch then takes a thread that the disk needs too for long, and up to 90 MiB. */
const cheapLevelMax = 9

/** A batch that was damaged on its way is sent again, whatever else seems wrong with it. */
const refusal = (batch: Buffer, problem: BatchProblem): BatchProblem => (validateBatch(batch) === "crc" ? damaged : problem)

const unreadable = (batch: Buffer, error: unknown): BatchProblem => {
  if (!(error instanceof BytesError)) throw error
  return refusal(batch, { errorCode: ErrorCode.invalidRecord, message: `the batch cannot be read: ${error.message}` })
}

const conclude = (batch: Buffer, topic: Topic, { maxTimestampMs, problem }: RecordCheck): Verdict => {
  if (problem !== undefined) return refusal(batch, problem)
  const { hasAppendTime } = topicLimits(topic)
  // Records without a time are kept from now on.
  stampBatch(batch, hasAppendTime || maxTimestampMs < 0 ? systemTime.nowMs() : maxTimestampMs, hasAppendTime)
  return undefined
}

/** Goes on where the turn has ended. */
const walkOn = async (
  batch: Buffer,
  heldBytes: number,
  topic: Topic,
  check: RecordCheck,
  { session }: Call
): Promise<Verdict> => {
  const { budget } = session
  if (!session.takeMemory(heldBytes)) return noMemory
  try {
    do {
      if (budget.charge(stepUnits)) await new Promise<void>((resolve) => budget.yield(resolve))
    } while (!check.advance(stepBytesOf(topic)))
    return conclude(batch, topic, check)
  } catch (error) {
    return unreadable(batch, error)
  } finally {
    budget.memory.give(heldBytes)
  }
}

const walk = (batch: Buffer, records: Buffer, topic: Topic, check: RecordCheck, call: Call): Verdict | Promise<Verdict> => {
  const { budget } = call.session
  const [unpackedBytes, heldBytes] = batchCompression(batch) === "none" ? [0, 0] : [records.length, records.buffer.byteLength]
  budget.charge((unpackedBytes >> 7) + (batchRecordCount(batch) >> (topic.mqttFilter === undefined ? 3 : 0)))
  while (!check.advance(stepBytesOf(topic))) if (budget.charge(stepUnits)) return walkOn(batch, heldBytes, topic, check, call)
  return conclude(batch, topic, check)
}

export class BatchAdmission {
  private unpacking: Promise<unknown> = Promise.resolve()
  private converting: Promise<unknown> = Promise.resolve()
  private packing: Promise<unknown> = Promise.resolve()

  constructor(
    private readonly usualBytesMax: () => number,
    private readonly holdDelayed: HoldDelayed,
    private readonly budget: Budget
  ) {}

  check(batch: Buffer, topic: Topic, target: BatchTarget, call: Call): Verdict | Promise<Verdict> {
    if (isMessageSet(batch, call.version)) return this.checkMessageSet(batch, topic, target, call)
    const problem = checkBatch(batch, call.version, this.bytesMax(topic))
    if (problem !== undefined) return problem
    try {
      // Interceptors and recompression may keep the records. The check alone does not.
      const isOnlyChecked = call.client.pipeline?.isActive !== true && topicLimits(topic).compression === undefined
      const pooled = isOnlyChecked ? unpackRecordsPooled(batch, unpackedInlineBytesMax) : undefined
      if (pooled !== undefined) return this.admitPooled(batch, pooled, topic, target, call)
      const records = unpackRecords(batch, unpackedInlineBytesMax)
      return records === undefined ? this.checkLarge(batch, topic, target, call) : this.admit(batch, records, topic, target, call)
    } catch (error) {
      // It may have failed at the end of much work.
      call.session.budget.charge(stepUnits)
      return unreadable(batch, error)
    }
  }

  private async checkMessageSet(set: Buffer, topic: Topic, target: BatchTarget, call: Call): Promise<Verdict> {
    const conversion = this.converting.then(() => batchOfMessageSet(set, producedBytesMax(this.budget)))
    this.converting = Promise.allSettled([conversion]).then(() => undefined)
    const batch = await conversion
    if (!Buffer.isBuffer(batch)) return batch
    if (!call.session.takeMemory(batch.length)) return noMemory
    try {
      return (await this.check(batch, topic, target, call)) ?? new PassedBatch(batch, new Map())
    } finally {
      call.session.budget.memory.give(batch.length)
    }
  }

  private bytesMax(topic: Topic): number {
    return topicLimits(topic).batchBytesMax ?? this.usualBytesMax()
  }

  private admitPooled(batch: Buffer, records: Buffer, topic: Topic, target: BatchTarget, call: Call): Verdict | Promise<Verdict> {
    const verdict = this.admit(batch, records, topic, target, call)
    if (verdict instanceof Promise) return verdict.finally(() => leaveFrame(records))
    leaveFrame(records)
    return verdict
  }

  private admit(batch: Buffer, records: Buffer, topic: Topic, target: BatchTarget, call: Call): Verdict | Promise<Verdict> {
    const check = new RecordCheck(batch, records, topic, call.client, systemTime.nowMs())
    let verdict = this.intercept(batch, records, topic, target, check, call)
    // A long walk has not seen all headers yet.
    if (check.hasDelays || verdict instanceof Promise) {
      verdict = Promise.resolve(verdict).then((passed) =>
        check.hasDelays && target.isStored() ? this.delay(batch, passed, topic, target, call) : passed
      )
    }
    const { compression } = topicLimits(topic)
    if (compression === undefined || compression.codec === batchCompression(batch)) return verdict
    return Promise.resolve(verdict).then(async (passed) => {
      if (passed !== undefined && !(passed instanceof PassedBatch)) return passed
      const stored = await this.recompress(
        passed?.batch ?? batch,
        (passed?.batch ?? batch) === batch ? records : undefined,
        topic,
        call
      )
      if (Buffer.isBuffer(stored)) return passed?.withBatch(stored) ?? new PassedBatch(stored, new Map())
      passed?.ended({ errorCode: stored.errorCode, baseOffset: -1, index: -1 })
      return stored
    })
  }

  private async delay(batch: Buffer, passed: Verdict, topic: Topic, target: BatchTarget, call: Call): Promise<Verdict> {
    if (passed !== undefined && !(passed instanceof PassedBatch)) return passed
    const rest = await this.holdDelayed(passed?.batch ?? batch, topic, target.partition, call)
    if (Buffer.isBuffer(rest)) return passed?.withBatch(rest) ?? new PassedBatch(rest, new Map())
    passed?.ended({ errorCode: rest.errorCode, baseOffset: -1, index: -1 })
    return rest
  }

  /** With the topic's codec, on the thread pool. `records`: those of the batch, if they are unpacked already. */
  private async recompress(
    batch: Buffer,
    records: Buffer | undefined,
    topic: Topic,
    { session }: Call
  ): Promise<Buffer | BatchProblem> {
    // A new checksum would hide the damage.
    if (validateBatch(batch, 0, batch.length, "stored") !== undefined) return damaged
    if (batchRecordCount(batch) === 0) return batch
    const unpacked = records ?? (unpackRecords(await decompressBatchAsync(batch), 0) as Buffer)
    if (!session.takeMemory(unpacked.length)) return noMemory
    try {
      const { codec, level } = topicLimits(topic).compression ?? {}
      const pack = () => repackBatch(batch, unpacked, codec, level)
      const stored = await (level !== undefined && level > cheapLevelMax ? this.alone(pack) : pack())
      return stored.length <= this.bytesMax(topic) ? stored : tooLargeAsStored
    } finally {
      session.budget.memory.give(unpacked.length)
    }
  }

  private alone(pack: () => Promise<Buffer>): Promise<Buffer> {
    const packed = this.packing.then(pack)
    this.packing = Promise.allSettled([packed]).then(() => undefined)
    return packed
  }

  private intercept(
    batch: Buffer,
    records: Buffer,
    topic: Topic,
    target: BatchTarget,
    check: RecordCheck,
    call: Call
  ): Verdict | Promise<Verdict> {
    const verdict = walk(batch, records, topic, check, call)
    const { pipeline } = call.client
    if (pipeline?.isActive !== true) return verdict
    const given = { batch, records, topic, partition: target.partition, bytesMax: this.bytesMax(topic) }
    const pass = (checked: Verdict) => checked ?? (target.isStored() ? passBatch(pipeline, given, call) : undefined)
    return verdict instanceof Promise ? verdict.then(pass) : pass(verdict)
  }

  private checkLarge(batch: Buffer, topic: Topic, target: BatchTarget, call: Call): Promise<Verdict> {
    const bytesMax = producedBytesMax(this.budget)
    const begun = this.unpacking
      .then(() => unpackRecordsAsync(batch, bytesMax))
      .then((records) => ({
        verdict: records === undefined ? refusal(batch, tooLarge(bytesMax)) : this.admit(batch, records, topic, target, call)
      }))
    const verdict = begun.then((one) => one.verdict).catch((error) => unreadable(batch, error))
    // Other producers must not wait for a slow interceptor. The records count against the memory budget while it runs.
    this.unpacking = Promise.allSettled([call.client.pipeline?.mayWait === true ? begun : verdict]).then(() => undefined)
    return verdict
  }
}

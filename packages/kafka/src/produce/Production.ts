/**
 * One Produce request on its way to storage: it admits each batch, appends or forwards it, and collects the outcomes for the response.
 */
import { waitForRate } from "@effectmq/security/rates/core/waitForRate"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { StorageError } from "@effectmq/storage/StorageError"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Counter } from "@effectmq/metrics/Meters"
import {
  batchHasAppendTime,
  batchMaxTimestampMs,
  batchRecordCount,
  setPartitionLeaderEpoch
} from "@effectmq/schemas/record/RecordBatch"
import { isAtReserve, reserveReached } from "@effectmq/storage/shards/withinReserve"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { asLent, leaveFrame } from "@effectmq/storage/batches/FrameMemory"
import type { BatchAdmission, Verdict } from "./BatchAdmission.js"
import type { BatchForwarder } from "./BatchForwarder.js"
import { limits } from "../limits.js"
import { noteDropped } from "./noteDropped.js"
import { batchesSince, isMessageSet, oldErrorCodeOf } from "../codec/MessageSet.js"
import { PassedBatch } from "./passBatch.js"
import { ProducerWindow } from "../sessions/ProducerWindow.js"
import { type NumberedBatch, numberedBatch, RefusedBatches, tooManyRefused } from "../sessions/RefusedBatches.js"
import { type Enlistment, needsConfirmedLeader, plainProblem } from "../transactions/Enlistment.js"
import { PendingAnswer } from "../requests/PendingAnswer.js"
import type { SequenceRefused } from "../producers/ProducerTable.js"
import type { BatchProblem } from "../records/checkBatch.js"
import type { Partition } from "../topics/Partition.js"
import { isRefusedByName, mayWrite, quietly } from "../access/rights.js"
import { storageErrorCode } from "../topics/storageErrorCode.js"

interface TopicData {
  readonly name: string
  readonly topicId: string
  readonly partitionData: ReadonlyArray<{ readonly index: number; readonly records: Buffer | null }>
}

export interface ProduceRequest {
  readonly acks: number
  readonly topicData: ReadonlyArray<TopicData>
}

/** The response for one batch. It is filled in when the batch is stored or refused. */
interface Outcome {
  readonly index: number
  errorCode: number
  baseOffset: number
  logAppendTimeMs: number
  logStartOffset: number
  recordErrors?: ReadonlyArray<{ readonly batchIndex: number }>
  errorMessage?: string | null
}

interface TopicOutcomes {
  readonly name: string
  readonly topicId: string
  readonly partitionResponses: Array<Outcome>
}

export interface ProduceResponse {
  readonly responses: ReadonlyArray<TopicOutcomes>
  readonly throttleTimeMs: number
}

export const acksNone = 0
const acksLeader = 1
const acksAll = -1

const announcedThrottleMsMax = 5000

/** Work units of a batch, beside those of its bytes and records. */
const batchUnits = 32

/** One batch of a request. */
interface Attempt {
  readonly topic: Topic | undefined
  readonly numbered: NumberedBatch | undefined
  readonly outcome: Outcome
  /** The batch was a retry or out of sequence when it was checked, so it has not passed the interceptors, and its delays were not stored. */
  isOnlyChecked?: boolean
}

const firstCopyFailed = "an earlier copy of this batch has failed meanwhile"
const behindRefused = "the batch before this one was refused"

const codeBySequenceProblem: Readonly<Record<SequenceRefused["reason"], number>> = {
  "out-of-order": ErrorCode.outOfOrderSequenceNumber,
  "stale-epoch": ErrorCode.invalidProducerEpoch,
  unnumbered: ErrorCode.invalidRecord
}

type Refuse = (errorCode: number, problem: string) => void

/** Gives a final error only once the node has confirmed that it leads the partition. Otherwise the producer gets a retriable one. */
const refuseIfLeading = (partition: Partition, { errorCode, message }: BatchProblem, refuse: Refuse): void =>
  partition.confirmLeader((doubt) =>
    doubt === undefined ? refuse(errorCode, message) : refuse(storageErrorCode(doubt), doubt.reason)
  )

/** A request whose batches are on their way to the disk. They are appended in order; where that takes several turns, later requests wait. */
export class Production {
  private isCancelled = false
  readonly answer = new PendingAnswer<ProduceResponse>(this.cancel.bind(this))
  readonly responses: Array<TopicOutcomes> = []
  private topicIndex = 0
  /** Any part of the request's frame. */
  private framePart: Buffer | null = null
  private recordErrorsLeft: number = limits.recordErrorsMax
  private left = 1
  private hasFailed = false
  private recordCount = 0
  private bytes = 0
  private throttleTimeMs = 0

  constructor(
    private readonly request: ProduceRequest,
    private readonly call: Call,
    private readonly admission: BatchAdmission,
    private readonly received: Counter,
    /** Of a request with a transactional id. */
    private readonly enlistment: Enlistment | undefined,
    /** Only a request with acks=0 has one. */
    private readonly forwarder: BatchForwarder | undefined,
    /** The partitions whose storage has just failed to open them, by `placeOf`. */
    private readonly unopenable: ReadonlySet<string> | undefined
  ) {}

  begin(): PendingAnswer<ProduceResponse> {
    this.answer.isBlocking = true
    const { client, session } = this.call
    // A producer must not escape its throttle by connecting again.
    const rate = session.hasProduced ? undefined : client.account?.rate
    session.hasProduced = true
    const waitMs = rate?.take(systemTime.nowMs(), 0, 0) ?? 0
    if (rate === undefined || waitMs === 0) this.start()
    else waitForRate({ rate, time: systemTime, waitMs, isOver: () => this.isCancelled }, () => this.start())
    return this.answer
  }

  private start(): void {
    if (this.enlistment === undefined || this.isCancelled) this.proceed()
    else this.enlist(this.enlistment)
  }

  private enlist(enlistment: Enlistment): void {
    const quiet = quietly(this.call.client)
    for (const data of this.request.topicData) {
      const topic = topicOf(data, this.call)
      if (topic === undefined || !mayWrite(quiet, topic)) continue
      for (const { index, records } of data.partitionData) {
        const partition = quiet.topics.opened(topic.name, index)
        if (partition !== undefined && records !== null) enlistment.want(partition, records)
      }
    }
    enlistment.ask(() => this.proceed())
  }

  private cancel(): void {
    this.isCancelled = true
    if (!this.answer.isBlocking) return
    noteDropped(this.call, 1)
    // The batches that were appended so far count, or a producer would escape its rates by closing its connection.
    this.throttle()
  }

  private proceed(): void {
    if (this.isCancelled) return
    const { topicData } = this.request
    const { budget } = this.call.session
    for (; this.topicIndex < topicData.length; this.topicIndex++) {
      const data = topicData[this.topicIndex]
      this.responses[this.topicIndex] ??= { name: data.name, topicId: data.topicId, partitionResponses: [] }
      const outcomes = this.responses[this.topicIndex].partitionResponses
      const topic = topicOf(data, this.call)
      while (outcomes.length < data.partitionData.length) {
        if (budget.charge(batchUnits)) return budget.yield(() => this.proceed())
        const { index, records } = data.partitionData[outcomes.length]
        const outcome: Outcome = { index, errorCode: ErrorCode.none, baseOffset: -1, logAppendTimeMs: -1, logStartOffset: -1 }
        outcomes.push(outcome)
        if (topic === undefined && data.name !== "" && isRefusedByName(this.call.client, "write", data.name)) {
          outcome.errorCode = ErrorCode.topicAuthorizationFailed
          continue
        }
        this.framePart ??= records
        const numbered = isMessageSet(records, this.call.version)
          ? undefined
          : numberedBatch(data.name || data.topicId, index, records)
        if (!this.admit({ topic, numbered, outcome }, records)) return
      }
    }
    // All that is of use now is with storage.
    if (this.framePart !== null) leaveFrame(this.framePart)
    this.throttle()
    this.finishOne()
    this.answer.unblock()
  }

  /** Clients that publish more than they or their tenant may have to wait; they are told, and not read from meanwhile. */
  private throttle(): void {
    const { client, session } = this.call
    const { bytes, recordCount } = this
    if (recordCount === 0) return
    this.recordCount = 0
    this.bytes = 0
    this.received.value += recordCount
    const byRate = client.rate?.unlimited === false ? client.rate.take(systemTime.nowMs(), recordCount, bytes) : 0
    const byQuota = Math.ceil(client.takeBytes("producer_byte_rate", this.call.clientId, bytes))
    client.account?.received(recordCount, bytes)
    if (byRate > 0 && client.account !== undefined) client.account.counts.throttledPublishes += recordCount
    // Clients pause by themselves for this time, and would not notice that the limit is raised.
    this.throttleTimeMs = Math.max(Math.min(byRate, announcedThrottleMsMax), byQuota)
    if (byRate > 0) session.restFor(byRate, client.rate)
    if (byQuota > 0) session.restFor(byQuota)
  }

  /** The open partition, or the code of the refusal. */
  private partitionOf(topic: Topic | undefined, index: number): Partition | number {
    const { client, version } = this.call
    if (topic === undefined) return version >= 13 ? ErrorCode.unknownTopicId : ErrorCode.unknownTopicOrPartition
    if (!mayWrite(client, topic)) return ErrorCode.topicAuthorizationFailed
    if (index < 0 || index >= topic.partitions) return ErrorCode.unknownTopicOrPartition
    const { acks } = this.request
    if (acks !== acksAll && acks !== acksLeader && acks !== acksNone) return ErrorCode.invalidRequiredAcks
    if (!client.topics.leads(topic, index)) return ErrorCode.notLeaderOrFollower
    if (acks === acksAll && !client.topics.hasEnoughReplicas(topic, index)) return ErrorCode.notEnoughReplicas
    const opened = client.topics.opened(topic.name, index)
    // Any other partition that is not open has come to this node since the request began.
    return opened ?? (this.unopenable?.has(placeOf(topic, index)) ? ErrorCode.kafkaStorageError : ErrorCode.notLeaderOrFollower)
  }

  private forwarderOf({ numbered, outcome, topic }: Attempt): BatchForwarder | undefined {
    return numbered === undefined && topic && this.forwarder?.reaches(topic, outcome.index) ? this.forwarder : undefined
  }

  /** False where the verdict takes a while: the request proceeds then. */
  private admit(attempt: Attempt, records: Buffer | null): boolean {
    const { outcome, topic } = attempt
    const found = this.partitionOf(topic, outcome.index)
    const partition = found === ErrorCode.notLeaderOrFollower && this.forwarderOf(attempt) !== undefined ? undefined : found
    if (typeof partition === "number" || topic === undefined || records === null) {
      this.refuse(attempt, typeof partition === "number" ? partition : ErrorCode.invalidRecord)
      return true
    }
    const readOnlyReason = this.call.client.topics.readOnlyReason(topic)
    if (readOnlyReason !== undefined) {
      this.refuse(attempt, ErrorCode.policyViolation, readOnlyReason)
      return true
    }
    // A repeated batch takes no space, and its producer must learn that it is stored.
    if (partition !== undefined && isAtReserve(partition.shard) && this.isNext(partition, attempt)) {
      this.refuse(attempt, storageErrorCode(reserveReached), reserveReached.message)
      return true
    }
    const noRoom =
      partition === undefined || this.isNext(partition, attempt)
        ? this.call.client.account?.storageRefusal(records.length)
        : undefined
    if (noRoom !== undefined) {
      this.refuse(attempt, ErrorCode.policyViolation, noRoom)
      return true
    }
    const isStored = () => {
      attempt.isOnlyChecked ||= partition !== undefined && !this.isNext(partition, attempt)
      return !attempt.isOnlyChecked
    }
    const verdict = this.admission.check(records, topic, { partition: outcome.index, isStored }, this.call)
    if (!(verdict instanceof Promise)) {
      this.append(partition, records, verdict, attempt)
      return true
    }
    verdict
      .then((late) => {
        if (!this.isCancelled) this.append(partition, records, late, attempt)
        this.proceed()
      })
      .catch((error) => {
        this.call.log("warn", "a request of a Kafka client failed", { error: String(error) })
        this.call.session.connection.close("handler-fault")
        this.answer.settle(undefined)
      })
    return false
  }

  /** The error of the refused batch before this one, if this one has to wait for it. */
  private errorBefore({ producers }: Partition, { numbered }: Attempt): number | undefined {
    if (numbered === undefined) return undefined
    const errorCode = this.call.session.refusedBatches?.errorBefore(numbered)
    return errorCode === undefined || producers.sequences.isInSequence(numbered.header) ? undefined : errorCode
  }

  /** Whether the batch passes the sequence checks now. */
  private isNext(partition: Partition, attempt: Attempt): boolean {
    const { numbered } = attempt
    return (
      numbered === undefined ||
      (this.errorBefore(partition, attempt) === undefined && partition.producers.wouldStore(numbered.header))
    )
  }

  private refuse({ numbered, outcome, topic }: Attempt, errorCode: number, problem?: string, summary = problem): void {
    const { session } = this.call
    if (numbered !== undefined) {
      session.refusedBatches ??= new RefusedBatches(session)
      session.refusedBatches.answered(numbered, errorCode)
      if (session.endsAfterAnswer) this.call.log("warn", tooManyRefused, {})
    }
    outcome.errorCode = this.call.version < batchesSince.produce ? oldErrorCodeOf(errorCode) : errorCode
    outcome.errorMessage = problem ?? null
    this.hasFailed = true
    this.call.log("info", "refused records from a Kafka client", {
      topic: topic?.name,
      index: outcome.index,
      errorCode,
      problem: summary
    })
  }

  /** `partition` is undefined if this node does not lead it. */
  private append(partition: Partition | undefined, given: Buffer, verdict: Verdict, attempt: Attempt): void {
    const { numbered, outcome, topic } = attempt
    const { session } = this.call
    const passed = verdict instanceof PassedBatch ? verdict : undefined
    const records = passed?.batch ?? given
    session.budget.charge(records.length >> 10)
    const forwarder = this.forwarderOf(attempt)
    const isLed = partition !== undefined && !partition.isClosed
    if (forwarder && topic && verdict === passed && (!isLed || forwarder.isForwarding(topic, outcome.index))) {
      this.count(given, records)
      return this.forward(forwarder, topic, records, passed, attempt)
    }
    if (!isLed) return this.refuse(attempt, ErrorCode.notLeaderOrFollower)
    if (verdict !== undefined && !(verdict instanceof PassedBatch)) {
      outcome.recordErrors = (verdict.recordIndexes ?? []).slice(0, this.recordErrorsLeft).map((batchIndex) => ({ batchIndex }))
      this.recordErrorsLeft -= outcome.recordErrors.length
      return this.refuse(attempt, verdict.errorCode, verdict.message, verdict.summary)
    }
    const errorBefore = this.errorBefore(partition, attempt)
    if (errorBefore !== undefined) return this.refuse(attempt, errorBefore, behindRefused)
    if (attempt.isOnlyChecked === true && this.isNext(partition, attempt))
      return this.refuse(attempt, ErrorCode.requestTimedOut, firstCopyFailed)
    const problem =
      this.enlistment === undefined ? plainProblem(partition, records) : this.enlistment.problemOf(partition, records)
    if (problem !== undefined) {
      if (!needsConfirmedLeader(problem)) return this.refuse(attempt, problem.errorCode, problem.message)
      this.left++
      return refuseIfLeading(partition, problem, (errorCode, message) => {
        this.refuse(attempt, errorCode, message)
        this.finishOne()
      })
    }
    const logAppendTimeMs = batchHasAppendTime(records) ? batchMaxTimestampMs(records) : -1
    this.count(given, records)
    this.left++
    setPartitionLeaderEpoch(records, partition.batchEpoch)
    passed?.appending()
    partition.producers.append(asLent(records, partition.shard), (error, baseOffset) => {
      session.producerWindow?.answered(partition)
      outcome.logStartOffset = partition.shard.startOffset()
      if (error !== undefined) {
        return this.notAppended(partition, attempt, error, (errorCode, problem) => {
          this.refuse(attempt, errorCode, problem)
          passed?.ended(outcome)
          this.finishOne()
        })
      }
      if (numbered !== undefined) session.refusedBatches?.answered(numbered, ErrorCode.none)
      outcome.baseOffset = baseOffset
      outcome.logAppendTimeMs = logAppendTimeMs
      passed?.ended(outcome)
      this.finishOne()
    })
    passed?.appended()
    // A repeated batch may have its outcome already.
    if (numbered !== undefined && partition.isShared && outcome.logStartOffset < 0) {
      const { topicData } = this.request
      session.producerWindow ??= new ProducerWindow()
      session.producerWindow.appended(partition, topicData.length === 1 && topicData[0].partitionData.length === 1, this.call)
    }
    const { shard } = partition
    const isBehind = () => shard.isCongested?.() === true && !partition.isClosed
    if (isBehind()) session.restWhile(isBehind)
  }

  /** The stored batch lacks the records that are delayed or diverted, and those count too. */
  private count(given: Buffer, stored: Buffer): void {
    const batch = isMessageSet(given, this.call.version) ? stored : given
    this.recordCount += batchRecordCount(batch)
    this.bytes += batch.length
  }

  private forward(
    forwarder: BatchForwarder,
    topic: Topic,
    records: Buffer,
    passed: PassedBatch | undefined,
    attempt: Attempt
  ): void {
    this.left++
    forwarder.forward(topic, attempt.outcome.index, records, (error, baseOffset) => {
      if (error !== undefined) this.refuse(attempt, storageErrorCode(error), error.message)
      attempt.outcome.baseOffset = baseOffset
      passed?.ended(attempt.outcome)
      this.finishOne()
    })
    const isBehind = () => forwarder.isCongested(topic, attempt.outcome.index)
    if (isBehind()) this.call.session.restWhile(isBehind)
  }

  private notAppended(partition: Partition, { numbered }: Attempt, error: StorageError | SequenceRefused, refuse: Refuse): void {
    if (error instanceof StorageError) return refuse(storageErrorCode(error), error.reason)
    const errorCode = codeBySequenceProblem[error.reason]
    if (error.reason !== "out-of-order") return refuse(errorCode, error.reason)
    // The shard may have refused the batch before this one in the same turn.
    const errorBefore = numbered && this.call.session.refusedBatches?.errorBefore(numbered)
    if (errorBefore !== undefined) return refuse(errorBefore, behindRefused)
    // The missing batches may be with a newer leader, and `OUT_OF_ORDER_SEQUENCE_NUMBER` stops librdkafka for good.
    refuseIfLeading(partition, { errorCode, message: error.reason }, refuse)
  }

  private finishOne(): void {
    if (--this.left > 0) return
    if (this.request.acks !== acksNone) this.answer.settle({ responses: this.responses, throttleTimeMs: this.throttleTimeMs })
    else {
      if (this.hasFailed) noteDropped(this.call, 1)
      // The only way to tell a producer that wants no answers.
      if (this.hasFailed) this.call.session.connection.close("protocol-error")
      this.answer.settle(undefined)
    }
  }
}

export const placeOf = ({ topicId }: Topic, index: number): string => `${topicId}/${index}`

export const topicOf = ({ name, topicId }: TopicData, { client, version }: Call): Topic | undefined =>
  version >= 13 ? client.topics.byUuid(topicId) : client.topics.get(name)

/**
 * Produce: appends record batches to partitions, as they come. One request may begin while others wait for the disk.
 */
import { systemTime } from "@effectmq/messaging/Time"
import { StorageError } from "@effectmq/storage/StorageError"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { type Counter, Meters } from "@effectmq/metrics/Meters"
import { batchRecordCount, setPartitionLeaderEpoch } from "@effectmq/schemas/record/RecordBatch"
import * as Effect from "effect/Effect"
import { api, type Call, type Handler } from "../Api.js"
import { Broker } from "../Broker.js"
import { ApiTable, type RequestOf, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import {
  array,
  between,
  int16,
  int32,
  int64,
  nullable,
  optional,
  records,
  since,
  string,
  struct,
  tagged,
  uuid
} from "../codec/Field.js"
import { leaveFrame, lendRecords } from "../codec/FrameMemory.js"
import { PendingAnswer } from "../PendingAnswer.js"
import type { SequenceRefused } from "../producers/ProducerTable.js"
import { checkBatch } from "../topics/checkBatch.js"
import { checkRecords } from "../topics/checkRecords.js"
import type { Partition } from "../topics/Partition.js"
import { mayWrite } from "../topics/rights.js"
import { stampBatch } from "../topics/stampBatch.js"
import { storageErrorCode } from "../topics/storageErrorCode.js"
import { topicLimits } from "../topics/topicConfigs.js"

const table = new ApiTable({
  key: 0,
  name: "Produce",
  versions: [3, 13],
  // Old versions of librdkafka compress only where they see version 0.
  toldSince: 0,
  flexibleSince: 9,
  request: {
    transactionalId: optional(nullable(string), null),
    acks: int16,
    timeoutMs: int32,
    topicData: array({
      name: between(0, 12, string),
      topicId: since(13, uuid),
      partitionData: array({ index: int32, records: nullable(records) })
    })
  },
  response: {
    responses: array({
      name: between(0, 12, string),
      topicId: since(13, uuid),
      partitionResponses: array({
        index: int32,
        errorCode: int16,
        baseOffset: int64,
        logAppendTimeMs: optional(int64, -1),
        logStartOffset: since(5, int64),
        recordErrors: since(8, optional(array({ batchIndex: int32, batchIndexErrorMessage: optional(nullable(string), null) }))),
        errorMessage: since(8, optional(nullable(string), null)),
        currentLeader: since(10, tagged(0, struct({ leaderId: optional(int32, -1), leaderEpoch: optional(int32, -1) })))
      })
    }),
    throttleTimeMs: optional(int32),
    nodeEndpoints: since(
      10,
      tagged(0, array({ nodeId: int32, host: string, port: int32, rack: optional(nullable(string), null) }))
    )
  }
})

type Request = RequestOf<typeof table>
type Response = ResponseOf<typeof table>
type TopicData = Request["topicData"][number]
type PartitionAnswer = Response["responses"][number]["partitionResponses"][number]

const acksNone = 0
const acksLeader = 1
const acksAll = -1

const refused = (
  index: number,
  errorCode: number,
  errorMessage: string | null = null,
  recordIndexes: ReadonlyArray<number> = []
): PartitionAnswer => ({
  index,
  errorCode,
  baseOffset: -1,
  logStartOffset: -1,
  errorMessage,
  recordErrors: recordIndexes.map((batchIndex) => ({ batchIndex }))
})

const codeBySequenceProblem: Readonly<Record<SequenceRefused["reason"], number>> = {
  "out-of-order": ErrorCode.outOfOrderSequenceNumber,
  "stale-epoch": ErrorCode.invalidProducerEpoch,
  unnumbered: ErrorCode.invalidRecord
}

const appendErrorCode = (error: StorageError | SequenceRefused): number =>
  error instanceof StorageError ? storageErrorCode(error) : codeBySequenceProblem[error.reason]

/** A request whose batches are on their way to the disk. */
class Production {
  readonly answer = new PendingAnswer<Response>()
  readonly responses: Array<{ name: string; topicId: string; partitionResponses: Array<PartitionAnswer> }> = []
  private left = 1
  private hasFailed = false
  private recordCount = 0
  private bytes = 0
  private throttleTimeMs = 0

  constructor(
    private readonly request: Request,
    private readonly call: Call,
    private readonly bytesMax: number,
    private readonly received: Counter
  ) {}

  begin(): PendingAnswer<Response> {
    let seen: Buffer | null = null
    for (const data of this.request.topicData) {
      const partitionResponses: Array<PartitionAnswer> = []
      this.responses.push({ name: data.name, topicId: data.topicId, partitionResponses })
      const topic = topicOf(data, this.call)
      for (const { index, records } of data.partitionData) {
        this.append(topic, index, records, partitionResponses)
        seen ??= records
      }
    }
    // All that is of use now is with storage.
    if (seen !== null) leaveFrame(seen)
    this.throttle()
    this.finishOne()
    return this.answer
  }

  /** Clients of a tenant that publish more than it may have to wait; they are told, and not read from meanwhile. */
  private throttle(): void {
    const { client, session } = this.call
    this.received.value += this.recordCount
    if (this.recordCount === 0 || client.rate === undefined || client.rate.unlimited) return
    this.throttleTimeMs = Math.ceil(client.rate.take(systemTime.nowMs(), this.recordCount, this.bytes))
    if (this.throttleTimeMs > 0) session.restFor(this.throttleTimeMs)
  }

  private append(topic: Topic | undefined, index: number, records: Buffer | null, answers: Array<PartitionAnswer>): void {
    const { client, version } = this.call
    const at = answers.length
    const refuse = (errorCode: number, message?: string, recordIndexes?: ReadonlyArray<number>) => {
      answers[at] = refused(index, errorCode, message, recordIndexes)
      this.hasFailed = true
      this.call.log("info", "records of a Kafka client are refused", { topic: topic?.name, index, errorCode, problem: message })
    }
    const { acks } = this.request
    if (acks !== acksAll && acks !== acksLeader && acks !== acksNone) return refuse(ErrorCode.invalidRequiredAcks)
    if (topic === undefined) return refuse(version >= 13 ? ErrorCode.unknownTopicId : ErrorCode.unknownTopicOrPartition)
    if (!mayWrite(client, topic)) return refuse(ErrorCode.topicAuthorizationFailed)
    if (index >= 0 && index < topic.partitions && !client.topics.leads(topic, index)) return refuse(ErrorCode.notLeaderOrFollower)
    const partition = client.topics.opened(topic.name, index)
    if (partition === undefined) return refuse(ErrorCode.unknownTopicOrPartition)
    if (records === null) return refuse(ErrorCode.invalidRecord)
    const nowMs = systemTime.nowMs()
    const limits = topicLimits(topic)
    const { batchBytesMax = this.bytesMax, hasAppendTime } = limits
    const problem = checkBatch(records, version, batchBytesMax, nowMs, limits)
    if (problem !== undefined) return refuse(problem.errorCode, problem.message)
    const recordsProblem = checkRecords(client, topic, records)
    if (recordsProblem !== undefined) {
      return refuse(recordsProblem.errorCode, recordsProblem.message, recordsProblem.recordIndexes)
    }
    if (hasAppendTime && !stampBatch(records, nowMs)) return refuse(ErrorCode.corruptMessage)
    const logAppendTimeMs = hasAppendTime ? nowMs : -1
    this.recordCount += batchRecordCount(records)
    this.bytes += records.length
    // Holds the place of the answer.
    answers.push(refused(index, ErrorCode.unknownServerError))
    this.left++
    setPartitionLeaderEpoch(records, partition.batchEpoch)
    lendRecords(records)
    partition.producers.append(records, (error, baseOffset) => {
      if (error !== undefined) refuse(appendErrorCode(error))
      else {
        const logStartOffset = partition.shard.startOffset()
        answers[at] = { index, errorCode: ErrorCode.none, baseOffset, logAppendTimeMs, logStartOffset }
      }
      this.finishOne()
    })
    const { shard } = partition
    const isBehind = () => shard.isCongested?.() === true && !partition.isClosed
    if (isBehind()) this.call.session.restWhile(isBehind)
  }

  private finishOne(): void {
    if (--this.left > 0) return
    if (this.request.acks !== acksNone) this.answer.settle({ responses: this.responses, throttleTimeMs: this.throttleTimeMs })
    else {
      // The only way to tell a producer that wants no answers.
      if (this.hasFailed) this.call.session.connection.close("protocol-error")
      this.answer.settle(undefined)
    }
  }
}

const topicOf = ({ name, topicId }: TopicData, { client, version }: Call): Topic | undefined =>
  version >= 13 ? client.topics.byUuid(topicId) : client.topics.get(name)

/** Partitions that are there and that nobody has used since the start. */
const closedPartitions = (request: Request, call: Call): ReadonlyArray<Effect.Effect<Partition | undefined>> => {
  const closed: Array<Effect.Effect<Partition | undefined>> = []
  for (const data of request.topicData) {
    const topic = topicOf(data, call)
    if (topic === undefined) continue
    for (const { index } of data.partitionData) {
      if (index < 0 || index >= topic.partitions || call.client.topics.opened(topic.name, index) !== undefined) continue
      if (call.client.topics.leads(topic, index)) closed.push(call.client.topics.openOrLog(topic, index))
    }
  }
  return closed
}

export const produce = api(
  table,
  Effect.map(Effect.all([Broker, Meters]), ([{ options }, meters]): Handler<typeof table> => {
    const received = meters.counter("effectmq_kafka_records_in_total", "Records of Kafka clients")
    const begin = (request: Request, call: Call) => new Production(request, call, options.current.batchBytesMax, received).begin()
    return (request, call) => {
      const closed = closedPartitions(request, call)
      if (closed.length === 0) return begin(request, call)
      return Effect.flatMap(Effect.all(closed), () => begin(request, call).effect)
    }
  }),
  { overlaps: true }
)

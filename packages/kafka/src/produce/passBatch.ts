/**
 * A checked batch through the pipeline, in runs of records and within the connection's budgets.
 *
 * A batch is refused whole. One that was changed is written anew, with its own header and compression. Diverted records leave gaps, as
 * after compaction: the batch keeps its range of offsets, because producers count on their sequence numbers.
 */
import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import { streamTopicOf } from "@effectmq/messaging/topics/core/StreamTopic"
import type { MessageSource } from "@effectmq/messaging/Interceptor"
import type { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { Refusal } from "@effectmq/messaging/pipeline/Draft"
import { PublishTrace } from "@effectmq/messaging/pipeline/MessageTrace"
import { streamKeyOf } from "@effectmq/messaging/bound/StreamRecord"
import { traceparentName } from "@effectmq/metrics/tracing/core/Traceparent"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchRecordCount, readBatchHeader, sealBatch, validateBatch } from "@effectmq/schemas/record/RecordBatch"
import { repackBatch, unpackedBytesMax } from "@effectmq/storage/DecompressBatch"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { Client } from "../sessions/Session.js"
import type { BatchProblem } from "../records/checkBatch.js"
import { mayPublish } from "../access/rights.js"
import { RecordDraft, type RecordGuard } from "../records/RecordDraft.js"

/** What is to be stored, and the traces of its sampled records by their place in it. */
export class PassedBatch {
  constructor(
    readonly batch: Buffer,
    private readonly traces: ReadonlyMap<number, PublishTrace>
  ) {}

  withBatch(batch: Buffer): PassedBatch {
    return new PassedBatch(batch, this.traces)
  }

  /** Right before the append. */
  appending(): void {
    for (const trace of this.traces.values()) trace.routing()
  }

  appended(): void {
    for (const trace of this.traces.values()) trace.routed()
  }

  /** With the answer that the producer gets. */
  ended({ baseOffset, errorCode, index }: Readonly<Record<"baseOffset" | "errorCode" | "index", number>>): void {
    const isStored = errorCode === ErrorCode.none
    for (const [at, trace] of this.traces) {
      trace.end(isStored ? undefined : String(errorCode), {
        "messaging.destination.partition.id": String(index),
        "messaging.kafka.offset": isStored ? baseOffset + at : undefined
      })
    }
  }
}

export interface CheckedBatch {
  readonly batch: Buffer
  /** Unpacked. */
  readonly records: Buffer
  readonly topic: Topic
  readonly partition: number
  readonly bytesMax: number
}

const runRecordsMax = 1024
const runBytesMax = 256 * 1024
const recordUnits = 8
const tracesMax = 512

const codeByRefusal: Readonly<Record<Refusal["code"], number>> = {
  invalid: ErrorCode.invalidRecord,
  denied: ErrorCode.topicAuthorizationFailed,
  "too-large": ErrorCode.messageTooLarge,
  failed: ErrorCode.unknownServerError
}

const damaged = { errorCode: ErrorCode.corruptMessage, message: "the batch has an invalid checksum" }
const tooLarge = { errorCode: ErrorCode.messageTooLarge, message: "the changed batch exceeds the topic's size limit" }
/** Producers retry. */
const notDiverted = { errorCode: ErrorCode.kafkaStorageError, message: "a diverted record was not stored" }
const noMemory = { errorCode: ErrorCode.requestTimedOut, message: "the memory budget has no room to intercept the batch" }

const guardOf = (client: Client, { mqttFilter, name }: Topic): RecordGuard => {
  if (mqttFilter === undefined) return { topicOf: () => name, mayUseKey: () => true }
  const named = (key: Buffer | undefined) => streamTopicOf(mqttFilter, name, streamKeyOf({ key }))
  return {
    topicOf: (key) => client.recordRules().judge(named(key)).topic ?? named(key),
    mayUseKey: (key) => mayPublish(client, named(key))
  }
}

/** How many records come before the next that is sampled. */
const gapOf = (ratio: number): number =>
  ratio === 0 ? Number.POSITIVE_INFINITY : Math.floor(Math.log(1 - Math.random()) / Math.log1p(-ratio))

function* runsOf(drafts: Iterable<RecordDraft>, lengthMax: number): Generator<Array<RecordDraft>> {
  let run: Array<RecordDraft> = []
  for (const draft of drafts) {
    if (run.push(draft) < lengthMax && draft.end - run[0].start < runBytesMax) continue
    yield run
    run = []
  }
  if (run.length > 0) yield run
}

class Passing {
  readonly traces = new Map<number, PublishTrace>()
  /** The records up to `copiedEnd`, where one has changed. */
  private readonly parts: Array<Buffer> = []
  private readonly diverts: Array<() => Promise<unknown>> = []
  private copiedEnd = 0
  private sizeBytes: number
  private isIntercepted = false

  constructor(
    private readonly pipeline: Pipeline,
    private readonly source: MessageSource,
    private readonly checked: CheckedBatch,
    private readonly hasParents: boolean,
    private nextSampled: number
  ) {
    this.sizeBytes = checked.records.length
  }

  decide(run: ReadonlyArray<RecordDraft>): Pipeline | Promise<Pipeline> {
    return this.pipeline.decide(this.source, run)
  }

  /** `first`: the place of the run in the batch. */
  pass(pipeline: Pipeline, run: ReadonlyArray<RecordDraft>, first: number): BatchProblem | undefined {
    const begun = run.flatMap((draft, at) => this.sample(draft, first + at))
    const refusal = pipeline.intercept(this.source, run, this.traces.values().next().value?.span)
    if (refusal !== undefined && refusal.divert === undefined) {
      const isRefused = ({ refusal }: RecordDraft) => refusal !== undefined && refusal.divert === undefined
      const recordIndexes = run.flatMap((draft, at) => (isRefused(draft) ? [first + at] : []))
      return {
        errorCode: codeByRefusal[refusal.code],
        message: refusal.reason.slice(0, 1000),
        summary: refusal.summary,
        recordIndexes
      }
    }
    this.isIntercepted ||= refusal !== undefined || run.some((draft) => draft.isChanged)
    for (const [draft, trace] of begun) pipeline.inject(draft, trace)
    for (const draft of run) if (draft.isChanged || draft.refusal !== undefined) this.replace(draft)
    return this.isIntercepted && this.sizeBytes > unpackedBytesMax ? tooLarge : undefined
  }

  /** A `traceparent` that does not fit is left out. */
  async result(): Promise<PassedBatch | BatchProblem> {
    const { batch, bytesMax, records } = this.checked
    if (this.parts.length === 0 || this.sizeBytes > unpackedBytesMax) return new PassedBatch(batch, this.traces)
    const kept = Buffer.concat([...this.parts, records.subarray(this.copiedEnd)])
    const changed = await repackBatch(batch, kept, kept.length === 0 ? "none" : undefined)
    if (changed.length > bytesMax) return this.isIntercepted ? tooLarge : new PassedBatch(batch, this.traces)
    if (this.diverts.length > 0) {
      sealBatch(changed, 0, changed.length, batchRecordCount(batch) - this.diverts.length)
      const stored = await Promise.allSettled(this.diverts.map((divert) => divert()))
      if (stored.some(({ status }) => status === "rejected")) return notDiverted
    }
    return new PassedBatch(changed, this.traces)
  }

  /** Answers the record if a trace begins with it. */
  private sample(draft: RecordDraft, index: number): ReadonlyArray<readonly [RecordDraft, PublishTrace]> {
    const { spans } = this.pipeline
    const isDrawn = index >= this.nextSampled
    if (isDrawn) this.nextSampled = index + 1 + gapOf(spans.sampleRatio)
    if (this.traces.size >= tracesMax) return []
    const parent = this.hasParents ? draft.traceParent() : undefined
    const trace = (parent?.sampled ?? isDrawn) ? PublishTrace.start(spans, this.source, parent) : undefined
    if (trace === undefined) return []
    this.traces.set(index, trace)
    return parent === undefined ? [[draft, trace]] : []
  }

  private replace(draft: RecordDraft): void {
    const divert = draft.refusal?.divert
    if (divert !== undefined) this.diverts.push(divert)
    const encoded = divert === undefined ? draft.encode() : []
    this.parts.push(this.checked.records.subarray(this.copiedEnd, draft.start), ...encoded)
    this.copiedEnd = draft.end
    this.sizeBytes += encoded.reduce((sum, { length }) => sum + length, draft.start - draft.end)
  }
}

/** Only the retry of an idempotent producer can be told from a new batch with the same records. */
const sourceIdOfRecord = ({ batch, partition, topic }: CheckedBatch, start: number): string | undefined => {
  const { baseSequence, crc, producerEpoch, producerId } = readBatchHeader(batch)
  if (producerId < 0) return undefined
  return sourceIdOf("produced", topic.topicId, topic.createdAtMs, partition, producerId, producerEpoch, baseSequence, crc, start)
}

const walk = async (passing: Passing, checked: CheckedBatch, { client, session }: Call, runLengthMax: number) => {
  const { budget } = session
  const guard = { ...guardOf(client, checked.topic), sourceIdAt: (start: number) => sourceIdOfRecord(checked, start) }
  let index = 0
  for (const run of runsOf(RecordDraft.of(checked.records, guard), runLengthMax)) {
    const decided = passing.decide(run)
    const problem = passing.pass(decided instanceof Promise ? await decided : decided, run, index)
    if (problem !== undefined) return problem
    index += run.length
    const units = run.length * recordUnits + ((run[run.length - 1].end - run[0].start) >> 5)
    if (budget.charge(units)) await new Promise<void>((resolve) => budget.yield(resolve))
  }
  return passing.result()
}

/** undefined: no interceptor applies and no record is sampled. */
export const passBatch = (
  pipeline: Pipeline,
  checked: CheckedBatch,
  call: Call
): BatchProblem | Promise<PassedBatch | BatchProblem> | undefined => {
  const { batch, records, topic } = checked
  const { client, clientId, session } = call
  const { tenant, user } = client.principal
  const source: MessageSource = { tenant, protocol: "kafka", cause: "publish", destination: topic.name, clientId, user }
  const { isOn, sampleRatio } = pipeline.spans
  const hasParents = isOn && records.includes(traceparentName)
  const nextSampled = gapOf(isOn ? sampleRatio : 0)
  const applies = pipeline.applies(source, records)
  if (!applies && !hasParents && nextSampled >= batchRecordCount(batch)) return undefined
  // A new checksum would hide the damage.
  if (validateBatch(batch) !== undefined) return damaged
  if (!session.takeMemory(records.length)) return applies ? noMemory : undefined
  const passing = new Passing(pipeline, source, checked, hasParents, nextSampled)
  return walk(passing, checked, call, Math.min(runRecordsMax, pipeline.runLengthMax(source))).then((result) => {
    session.budget.memory.give(records.length)
    if (!(result instanceof PassedBatch)) for (const trace of passing.traces.values()) trace.end(String(result.errorCode))
    return result
  })
}

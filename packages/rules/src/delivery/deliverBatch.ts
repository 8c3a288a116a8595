/** Runs the delivery loop for a batch of a stored topic. */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import * as Effect from "effect/Effect"
import { copiesOfRecords } from "../memory/BatchTurn.js"
import { type Batch, type LogRecord, type Outage, PositionLost, type Sink } from "../Connector.js"
import { Delivery } from "./Delivery.js"
import { finishFirst } from "./finishFirst.js"
import type { Job } from "../jobs/Job.js"
import { inCopyTurn } from "../memory/inCopyTurn.js"

export interface BatchReader {
  /** Is checked before each request. */
  readonly admitted: Effect.Effect<void, Outage>
  /** Whether no position can be stored any more. */
  isLost(): boolean
  /** The records before `next` are settled, or all records if it is undefined. This is also reported while the reader is being stopped. */
  pass(next: LogRecord | undefined): void
  /** Drops the buffers that the records point into, if they are much larger than the records. Returns whether it did. */
  dropBuffers?(): boolean
}

const valueBytesOf = (records: ReadonlyArray<LogRecord>): number =>
  records.reduce((sum, { value }) => sum + (value?.length ?? 0), 0)

const copyOf = (bytes: Uint8Array | undefined): Buffer | undefined => bytes && Buffer.from(bytes)

/** One record can keep a whole decompressed batch alive. The record keeps its identity, because the delivery tracks it by that. */
const copyBytesOf = (record: LogRecord): void => {
  if (record.encodedHeaders !== undefined) return
  const headers = record.headers.map(({ name, value }) => ({ name, value: typeof value === "string" ? value : copyOf(value) }))
  Object.assign(record, { key: copyOf(record.key), value: copyOf(record.value), headers })
}

/** Retries until all records are settled. It fails only with `PositionLost`, or for a sink with `turns`, which gives up its batch to wait. */
export const deliverBatch = (job: Job, sink: Sink, batch: Batch, reader: BatchReader): Effect.Effect<void, Outage> => {
  const { logId, name, partition, records } = batch
  let passedCount = 0
  let hasSent = false
  const delivery = new Delivery<LogRecord>(job, records, {
    attemptsMax: sink.attemptsMax,
    classifiedTogether: sink.classifiedTogether,
    sendsSingly: sink.sendsSingly,
    inTurn: sink.inTurn,
    // A rule limits its outputs itself, and a sink with `turns` its batches.
    withRoom:
      job.kind === "rule" || sink.turns !== undefined
        ? undefined
        : (some, request) => inCopyTurn(job, valueBytesOf(some), request),
    send: (some, outcomes) => {
      // The copies of an earlier attempt are garbage now, and may have to be collected before new ones are made.
      if (hasSent) noteAllocated(copiesOfRecords * valueBytesOf(some))
      hasSent = true
      return sink.send({ ...batch, records: some }, outcomes)
    },
    around: (request) => Effect.andThen(reader.admitted, finishFirst(request, reader.isLost)),
    storeDeadLetter: (record, { reason, summary }) => {
      const { offset, timestampMs, value } = record
      const source = `${name}/${partition}/${offset}`
      // An offset is used again if its record was lost, so the id also covers the record's time and content.
      const sourceId = sourceIdOf(
        "connector",
        batch.run ?? job.settings.run,
        logId,
        source,
        timestampMs,
        value === undefined ? "" : crc32c(value)
      )
      return job.reject(record, source, reason, summary, sourceId)
    },
    onSettled: (_, leadingCount) => {
      // A claimed range is always written from its beginning.
      if (leadingCount === passedCount || (sink.ranges !== undefined && leadingCount < records.length)) return
      if (job.kind === "connector") job.tally.received += leadingCount - passedCount
      passedCount = leadingCount
      reader.pass(records.at(leadingCount))
    }
  })
  if (sink.turns !== undefined) return delivery.run(() => undefined)
  const shrink = Effect.sync(() => {
    if (reader.dropBuffers?.() === true) for (const record of records) copyBytesOf(record)
  })
  const untilLost = job.retried((_, advanced) =>
    delivery.run(advanced).pipe(
      Effect.catchIf((outage) => outage instanceof PositionLost, Effect.succeed),
      Effect.tapError(() => shrink)
    )
  )
  return Effect.flatMap(untilLost, (lost) => (lost instanceof PositionLost ? Effect.fail(lost) : Effect.void))
}

/**
 * What a client can observe in an answer, in a form that two brokers can agree on.
 */
import { batchDeleteHorizonMs, batchHasAppendTime, readBatchHeader, validateBatch } from "@effectmq/schemas/record/RecordBatch"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import { splitBatches } from "../../../packages/kafka/test/support/batches.js"
import type { Fields } from "../../conformance/RawKafkaClient.js"
import { mapFields } from "./Runner.js"

const startedMs = Date.now()

/** Each broker has read its own clock. */
const timeOf = (ms: number) => (ms >= startedMs && ms <= Date.now() ? "now" : ms)

export const observedBatch = (batch: Buffer) => {
  const { baseTimestampMs: _base, crc: _crc, sizeBytes: _size, maxTimestampMs, ...header } = readBatchHeader(batch)
  const records: Array<string> = []
  forEachRecord(decompressBatch(batch), ({ key, offset, timestampMs, value }) => {
    records.push(`${offset} ${key}=${value} at ${timeOf(timestampMs)}`)
  })
  return {
    ...header,
    problem: validateBatch(batch, 0, batch.length, "stored"),
    maxTimestampMs: timeOf(maxTimestampMs),
    hasAppendTime: batchHasAppendTime(batch),
    hasDeleteHorizon: batchDeleteHorizonMs(batch) !== undefined,
    records
  }
}

/** Prose, and what identifies the broker. */
const ownFields = new Set(["errorMessage", "batchIndexErrorMessage", "port", "clusterId", "clientInstanceId", "subscriptionId"])

/** What an element of a list is about. Clients look elements up by these; their order means nothing. */
const keyFields = [
  "name",
  "topic",
  "topicId",
  "resourceName",
  "groupId",
  "key",
  "index",
  "partition",
  "partitionIndex",
  "partitionId"
]
const keyOf = (element: Fields): string => keyFields.map((name) => element[name] ?? "").find((key) => key !== "") ?? ""

const byKey = (list: ReadonlyArray<Fields>): Fields => {
  const merged: Fields = {}
  for (const element of list) {
    const before = merged[`[${keyOf(element)}]`]
    merged[`[${keyOf(element)}]`] =
      before?.partitions === undefined ? element : { ...element, partitions: [...before.partitions, ...element.partitions] }
  }
  return merged
}

export const observed = (answer: Fields): Fields =>
  mapFields(answer, (name, field, parent) => {
    if (ownFields.has(name)) return null
    // Beside an error the other values mean nothing.
    if (parent?.errorCode && !["errorCode", "recordErrors"].includes(name)) return null
    if (name === "records") return field === null ? [] : splitBatches(field).map(observedBatch)
    if (name === "abortedTransactions") return field ?? []
    if (name === "timestamp" || name === "logAppendTimeMs") return timeOf(field)
    if (name === "memberId" || name === "leader") return field !== ""
    if (Buffer.isBuffer(field)) return field.toString("hex")
    const isKeyed = Array.isArray(field) && field.some((one) => typeof one === "object" && keyFields.some((key) => key in one))
    return isKeyed ? observed(byKey(field)) : undefined
  })

export interface Difference {
  readonly path: string
  readonly kafka: Fields
  readonly ours: Fields
}

export const differences = (kafka: Fields, ours: Fields, path: string): ReadonlyArray<Difference> => {
  if (typeof kafka !== "object" || typeof ours !== "object" || kafka === null || ours === null)
    return kafka === ours ? [] : [{ path, kafka, ours }]
  const names = kafka.errorCode === ours.errorCode ? Object.keys({ ...kafka, ...ours }) : ["errorCode"]
  return names.flatMap((name) => differences(kafka[name], ours[name], `${path}/${name}`))
}

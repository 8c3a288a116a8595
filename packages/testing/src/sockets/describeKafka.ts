/**
 * Describes Kafka's requests and responses by their groups, topics, partitions, offsets, error codes and records. It decodes them with the
 * broker's own tables, so it knows every version that the broker serves. Heartbeats and fetches appear only if they bring records or errors.
 */
import { apis } from "@effectmq/kafka/Apis"
import { type ApiTable, apiVersionsKey } from "@effectmq/kafka/codec/ApiTable"
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import { readRequestHeader } from "@effectmq/kafka/codec/RequestHeader"
import { WireReader } from "@effectmq/kafka/codec/WireReader"
import {
  batchCompression,
  batchHeaderSizeBytes,
  batchIsControl,
  batchLayout,
  batchMagic,
  batchRecordCount,
  batchSizeBytes
} from "@effectmq/schemas/record/RecordBatch"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { type Described, type Direction, type Protocol, preview, shortened } from "./Described.js"

type Values = Readonly<Record<string, unknown>>

const lineCharactersMax = 400
const tablesByKey = new Map(apis.map(({ table }) => [table.key, table]))
const errorNamesByCode = new Map<unknown, string>(
  Object.entries(ErrorCode).map(([name, code]) => [code, name.replace(/[A-Z]/g, "_$&").toUpperCase()])
)

const labelsByField: Readonly<Record<string, string>> = {
  groupId: "group",
  transactionalId: "transaction",
  generationId: "generation",
  leaderId: "leader",
  baseOffset: "offset",
  committedOffset: "offset",
  offset: "offset"
}

/** A fetch may end with a part of a batch. */
const describeRecords = (records: Buffer, hasOffsets: boolean): string => {
  if (records[batchLayout.magic] < batchMagic) return `${records.length} bytes of the old record format`
  const values: Array<string> = []
  for (let at = 0; at + batchHeaderSizeBytes <= records.length;) {
    const batch = records.subarray(at, at + Math.max(batchHeaderSizeBytes, batchSizeBytes(records, at)))
    at += batch.length
    if (batch.length < batchSizeBytes(batch, 0)) break
    if (batchIsControl(batch)) values.push("end of transaction")
    else if (batchCompression(batch) !== "none") values.push(`${batchRecordCount(batch)} compressed`)
    else forEachRecord(batch, ({ value }) => void values.push(value === undefined ? "null" : preview(value)))
  }
  return values.length === 0 ? "" : `${hasOffsets ? `offset ${records.readBigInt64BE(0)}` : "records"}: ${values.join(", ")}`
}

/** With `isTerse`, a structure without records or errors is left out. */
const describeFields = (values: Values, direction: Direction, isTerse: boolean): string => {
  const context: Array<string> = []
  const findings: Array<string> = []
  for (const [field, value] of Object.entries(values)) {
    if (value === null || value === "" || (value === -1 && field !== "errorCode")) continue
    if (field === "name" || field === "topic") context.push(String(value))
    else if (field === "topicId" && !values["name"] && !values["topic"]) context.push(`topic ${String(value).slice(0, 8)}`)
    else if (/^(index|partition|partitionIndex)$/.test(field)) context.push(`[${value}]`)
    else if (field in labelsByField) context.push(`${labelsByField[field]} ${value}`)
    else if (field === "committed") context.push(value ? "commit" : "abort")
    else if (field === "errorCode" && value !== 0) findings.push(errorNamesByCode.get(value) ?? `error ${value}`)
    else if (field === "records") findings.push(describeRecords(value as Buffer, direction === "received"))
    else if (Array.isArray(value) && typeof value[0] === "object") {
      const parts = value.map((element) => describeFields(element, direction, isTerse))
      findings.push(parts.filter((part) => part !== "").join("; "))
    }
  }
  const found = findings.filter((part) => part !== "")
  return isTerse && found.length === 0 ? "" : [...context, ...found].join(" ")
}

const describeBody = (table: ApiTable, version: number, reader: WireReader, direction: Direction): Described | undefined => {
  const { flexibleSince, key, name } = table
  const isSent = direction === "sent"
  const title = isSent ? name : `${name} response`
  if (key === apiVersionsKey || !table.has(version)) return { text: title, isMessage: false }
  const isPolling = /^(Share)?Fetch$|Heartbeat$/.test(name)
  if (isPolling && isSent) return undefined
  reader.begin(version, version >= flexibleSince)
  for (let tags = reader.flexible ? reader.tagCount() : 0; tags > 0; tags--) {
    reader.unsignedVarint()
    reader.skip(reader.unsignedVarint())
  }
  const fields = describeFields((isSent ? table.request : table.response).read(reader), direction, isPolling)
  if (isPolling && fields === "") return undefined
  const isMessage = isSent ? /^Produce|OffsetCommit|EndTxn|ShareAcknowledge/.test(name) : isPolling && /offset \d+:/.test(fields)
  return { text: shortened(`${title} ${fields}`.trimEnd(), lineCharactersMax), isMessage }
}

export const describeKafka = (): Protocol => {
  /** Responses come in the order of their requests. A Produce without acknowledgement has none. */
  const requests: Array<ReturnType<typeof readRequestHeader>> = []
  const requestOf = (reader: WireReader, direction: Direction) => {
    if (direction === "sent") return requests[requests.push(readRequestHeader(reader)) - 1]
    const answered = reader.int32()
    return requests.splice(0, requests.findIndex(({ correlationId }) => correlationId === answered) + 1).at(-1)
  }
  return {
    frameSize: (bytes) => (bytes.length < 4 ? undefined : 4 + bytes.readUInt32BE(0)),
    describe: (frame, direction) => {
      const reader = new WireReader(frame, 4)
      const request = requestOf(reader, direction)
      if (request === undefined) return undefined
      const table = tablesByKey.get(request.apiKey)
      return table ? describeBody(table, request.version, reader, direction) : { text: `API ${request.apiKey}`, isMessage: false }
    }
  }
}

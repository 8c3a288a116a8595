/**
 * Sends records in HTTP requests, singly or in batches, one request after the other within a partition. Redirects are not followed.
 */
import { isSuccess } from "@effectmq/runtime/http/HttpMessages"
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { headerName } from "@effectmq/schemas/record/Headers"
import { type BatchFormat, type BulkAction, bulkLine, compileLines, contentTypeByFormat } from "./core/batchLines.js"
import { Frame } from "../../core/Frame.js"
import { StoredInput } from "../../core/Inputs.js"
import { Template } from "../../core/Template.js"
import { fail } from "../../core/Values.js"
import {
  attempt,
  type Batch,
  type Connector,
  convertAll,
  fieldsOf,
  type LogRecord,
  notConverted,
  type Objection,
  Outage,
  type Outcomes,
  Refusal,
  type Sink
} from "../../Connector.js"
import type { Job } from "../../jobs/Job.js"
import { bulkFilter, bulkOutage, bulkOutcomes, OnlyCreate } from "./bulkOutcomes.js"
import { httpObjection, quoterOf } from "./httpObjection.js"
import { recordId } from "./recordId.js"
import { tombstoneHandling } from "./tombstoneHandling.js"

/** For all partitions of a shard group. Each request needs a connection. */
const requestsMax = 64
const answerBytesMax = 64 * 1024
/** Records that are sent singly share a read. They are few, because a partition keeps its turn at the memory until all of them are sent. */
const singleRead = { recordsMax: 16, bytesMax: 16 * 1024 }

const inUrl = (value: string): string =>
  /^\.{0,2}$/.test(value) ? fail(`"${value}" is not allowed in a URL`) : encodeURIComponent(value)
const inHeader = (value: string): string => value.replace(/[^ -~]+|%/g, encodeURIComponent)

/** Elasticsearch answers with a result for each document. */
const bulkAnswerBytesMax = 16 * 1024 * 1024
const batchBytesMax = 1024 * 1024
const gatherMs = 100
const documentIdBytesMax = 512

/** A deletion that is answered so has nothing left to do. */
const alreadyDeleted: ReadonlySet<number> = new Set([404, 410])

interface Request {
  readonly url: URL
  readonly headers: Readonly<Record<string, string>>
  /** Undefined for a deletion. */
  readonly body: Buffer | undefined
}

interface Lines {
  readonly record: LogRecord
  /** The id of the document in Elasticsearch. */
  readonly id: string
  readonly text: string
}

export const webhook = (job: Job, options: OptionsOf<"webhook">): Connector => {
  const { attemptsMax, batchSize = 1000, method = "POST", timeoutSeconds = 15 } = options
  const urlTemplate = new Template(options.url)
  const headerTemplates = Object.entries(options.headers ?? {}).map(([name, value]) => [name, new Template(value)] as const)
  const quoted = quoterOf(options)
  const limits = { attemptsMax, inTurn: inTurns(requestsMax), namesRecords: true }
  const onTombstone = tombstoneHandling(options)
  const isDeletion = ({ value }: LogRecord) => value === undefined && onTombstone === "delete"
  const inputOf = (record: LogRecord) => new StoredInput(record.value, record.headers, fieldsOf(record))
  const idOf = (batch: Batch, records: ReadonlyArray<LogRecord>) => recordId(batch.run ?? job.settings.run, batch, records)

  /** Classifies the tombstones that cause no request, and returns the other records. */
  const recordsToSend = ({ records }: Batch, outcomes: Outcomes): ReadonlyArray<LogRecord> => {
    if (onTombstone === "send" || onTombstone === "delete") return records
    const tombstones = records.filter(({ value }) => value === undefined)
    if (onTombstone === "skip") outcomes.skipped(tombstones)
    else for (const record of tombstones) outcomes.refused(record, onTombstone)
    return records.filter(({ value }) => value !== undefined)
  }

  let latestUrl: { readonly text: string; readonly url: URL } | undefined
  const urlOf = (frame: Frame): URL => {
    const text = urlTemplate.text(frame, inUrl)
    if (latestUrl?.text === text) return latestUrl.url
    const url = new URL(text)
    if (options.batch === "elasticsearch" && url.searchParams.has("filter_path")) url.searchParams.set("filter_path", bulkFilter)
    latestUrl = { text, url }
    return url
  }

  const requestOf = (frame: Frame, body: Buffer | undefined, contentType: string, idempotencyKey: string): Request => {
    const url = urlOf(frame)
    const headers: Record<string, string> = { "content-type": contentType, "idempotency-key": idempotencyKey }
    for (const [name, template] of headerTemplates) headers[name.toLowerCase()] = template.text(frame, inHeader)
    return { url, headers, body }
  }

  /** Returns the server's answer, or its objection. `outageOf` can explain a 400 as an outage. Throws if there is no response. */
  const post = async (
    { body, headers, url }: Request,
    stopped: AbortSignal,
    outageOf?: (answer: Buffer) => Outage | undefined
  ) => {
    const response = await OutgoingHttp.shared.open({
      url,
      method: body === undefined ? "DELETE" : method,
      headers,
      body,
      timeoutMs: timeoutSeconds * 1000,
      signal: stopped,
      // Delivery is at least once, and both requests have the same idempotency key.
      isRepeatable: true
    })
    // The status counts even if the body is too long or does not arrive.
    const bytesMax = options.batch === "elasticsearch" ? bulkAnswerBytesMax : answerBytesMax
    const answer = await response.read(bytesMax).catch(() => Buffer.alloc(0))
    if (isSuccess(response) || (body === undefined && alreadyDeleted.has(response.status))) return answer
    const outage = response.status === 400 ? outageOf?.(answer) : undefined
    return outage ?? httpObjection(response, answer.toString("utf8", 0, answerBytesMax), quoted)
  }

  const singly = (): Sink => {
    const bodyTemplate = options.body === undefined ? undefined : new Template(options.body, "verbatim")
    const requestFor = (batch: Batch, record: LogRecord): Request => {
      const input = inputOf(record)
      const frame = new Frame(input, job.environment)
      if (isDeletion(record)) return requestOf(frame, undefined, "application/octet-stream", idOf(batch, [record]))
      const given = bodyTemplate === undefined ? input.header(headerName.contentType) : undefined
      const body = bodyTemplate?.bytes(frame) ?? record.value ?? Buffer.alloc(0)
      const usual = /^\s*[[{]/.test(body.toString("latin1", 0, 16)) ? "application/json" : "application/octet-stream"
      return requestOf(frame, body, given === undefined ? usual : inHeader(given), idOf(batch, [record]))
    }
    const send = async (batch: Batch, outcomes: Outcomes, stopped: AbortSignal): Promise<Objection> => {
      const record = recordsToSend(batch, outcomes).at(0)
      if (record === undefined) return undefined
      let request: Request
      try {
        request = requestFor(batch, record)
      } catch (error) {
        return notConverted(error)
      }
      const answer = await post(request, stopped)
      if (!Buffer.isBuffer(answer)) return answer
      outcomes.stored([record])
      return undefined
    }
    return {
      ...limits,
      ...singleRead,
      sendsSingly: true,
      send: (batch, outcomes) => attempt((signal) => send(batch, outcomes, signal))
    }
  }

  const inBatches = (format: BatchFormat): Sink => {
    const linesOf = compileLines(format, options.body, new URL(options.url).searchParams.get("precision") || undefined)
    const idTemplate = options.documentId === undefined ? undefined : new Template(options.documentId)
    const documentIdOf = (batch: Batch, record: LogRecord, frame: Frame): string => {
      const id = idTemplate?.text(frame) ?? idOf(batch, [record])
      return id === "" || Buffer.byteLength(id) > documentIdBytesMax
        ? fail(`a document id has 1 to ${documentIdBytesMax} bytes`)
        : id
    }
    const isBulk = format === "elasticsearch"
    let nextAction: BulkAction = "index"
    const send = async (batch: Batch, outcomes: Outcomes, stopped: AbortSignal): Promise<Objection> => {
      const action = nextAction
      // The action `create` would drop every later version of a document.
      const mayCreate = action === "index" && idTemplate === undefined
      const { converted, rejections } = await convertAll(recordsToSend(batch, outcomes), (record): Lines => {
        const frame = new Frame(inputOf(record), job.environment)
        const id = isBulk ? documentIdOf(batch, record, frame) : ""
        return { record, id, text: isDeletion(record) ? bulkLine("delete", id) : linesOf(frame, id, action) }
      })
      for (const [record, refusal] of rejections) outcomes.refused(record, refusal)
      if (converted.length === 0) return undefined
      const records = converted.map(({ record }) => record)
      const [first, last] = [records[0], records[records.length - 1]]
      const body = Buffer.from(converted.map(({ text }) => text).join(""))
      const frame = new Frame(inputOf(first), job.environment)
      const bulk = { action, quoted, ids: converted.map(({ id }) => id) }
      const sendAsCreate = (rest: ReadonlyArray<LogRecord>) => {
        nextAction = "create"
        return send({ ...batch, records: rest }, outcomes, stopped)
      }
      const answer = await post(
        requestOf(frame, body, contentTypeByFormat[format], `${idOf(batch, records)}-${last.offset}`),
        stopped,
        isBulk ? (text) => bulkOutage(text, bulk) : undefined
      )
      if (answer instanceof OnlyCreate && mayCreate) return sendAsCreate(records)
      if (!Buffer.isBuffer(answer)) return answer
      const objections = isBulk ? bulkOutcomes(answer, bulk) : []
      outcomes.stored(records.filter((_, at) => objections[at] === undefined))
      for (const [at, objection] of objections.entries())
        if (objection instanceof Refusal) outcomes.refused(records[at], objection)
      const outages = objections.filter((objection) => objection instanceof Outage)
      if (mayCreate && outages.length > 0 && outages.every((outage) => outage instanceof OnlyCreate))
        return sendAsCreate(records.filter((_, at) => objections[at] instanceof Outage))
      return outages.at(0)
    }
    return {
      ...limits,
      recordsMax: batchSize,
      bytesMax: batchBytesMax,
      gatherMs,
      send: (batch, outcomes) => attempt((signal) => send(batch, outcomes, signal))
    }
  }

  return { sink: options.batch === undefined ? singly() : inBatches(options.batch) }
}

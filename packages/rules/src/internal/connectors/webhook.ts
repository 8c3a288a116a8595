/**
 * Sends records in HTTP requests, singly or in batches, one request after the other within a partition. Redirects are not followed.
 */
import { inTurns } from "@effectmq/schemas/limits/FairQueue"
import { readBody } from "@effectmq/schemas/limits/HttpAnswers"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { headerName } from "@effectmq/schemas/record/Headers"
import { type BatchFormat, type BulkAction, compileLines, contentTypeByFormat } from "../../core/batchLines.js"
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
} from "../Connector.js"
import type { Job } from "../Job.js"
import { bulkFilter, bulkOutage, bulkOutcomes, OnlyCreate } from "./bulkOutcomes.js"
import { httpObjection, quoterOf } from "./httpObjection.js"

/** For all partitions of a shard group. Each request needs a connection. */
const requestsMax = 64
const answerBytesMax = 64 * 1024

const inUrl = (value: string): string =>
  /^\.{0,2}$/.test(value) ? fail(`"${value}" is not allowed in a URL`) : encodeURIComponent(value)
const inHeader = (value: string): string => value.replace(/[^ -~]+|%/g, encodeURIComponent)

/** Elasticsearch answers with a result for each document. */
const bulkAnswerBytesMax = 16 * 1024 * 1024
const batchBytesMax = 1024 * 1024
const gatherMs = 100

interface Request {
  readonly url: URL
  readonly headers: Headers
  readonly body: Buffer
}

interface Lines {
  readonly record: LogRecord
  readonly text: string
}

export const webhook = (job: Job, options: OptionsOf<"webhook">): Connector => {
  const { attemptsMax, batchSize = 1000, method = "POST", timeoutSeconds = 15 } = options
  const urlTemplate = new Template(options.url)
  const headerTemplates = Object.entries(options.headers ?? {}).map(([name, value]) => [name, new Template(value)] as const)
  const quoted = quoterOf(options)
  const limits = { attemptsMax, inTurn: inTurns(requestsMax) }
  const inputOf = (record: LogRecord) => new StoredInput(record.value, record.headers, fieldsOf(record))
  const idOf = ({ logId, partition }: Batch, { offset }: LogRecord) => `${job.settings.run}-${logId}-${partition}-${offset}`

  const requestOf = (frame: Frame, body: Buffer, contentType: string, idempotencyKey: string): Request => {
    const url = new URL(urlTemplate.text(frame, inUrl))
    const headers = new Headers({ "content-type": contentType, "idempotency-key": idempotencyKey })
    if (url.username !== "" || url.password !== "") {
      headers.set(
        "authorization",
        `Basic ${Buffer.from(decodeURIComponent(`${url.username}:${url.password}`)).toString("base64")}`
      )
      url.username = url.password = ""
    }
    if (options.batch === "elasticsearch" && url.searchParams.has("filter_path")) url.searchParams.set("filter_path", bulkFilter)
    for (const [name, template] of headerTemplates) headers.set(name, template.text(frame, inHeader))
    return { url, headers, body }
  }

  /** Returns the server's answer, or its objection. `outageOf` can explain a 400 as an outage. Throws if there is no response. */
  const post = async (
    { body, headers, url }: Request,
    stopped: AbortSignal,
    outageOf?: (answer: Buffer) => Outage | undefined
  ) => {
    const abort = new AbortController()
    const timer = setTimeout(() => abort.abort(new Outage(`no answer within ${timeoutSeconds} s`)), timeoutSeconds * 1000)
    const stop = () => abort.abort()
    stopped.throwIfAborted()
    stopped.addEventListener("abort", stop)
    try {
      const response = await fetch(url, { method, headers, body, redirect: "manual", signal: abort.signal })
      // Read to its end, a short answer leaves the connection open for the next request.
      const bytesMax = options.batch === "elasticsearch" ? bulkAnswerBytesMax : answerBytesMax
      const answer = await readBody(response.body, bytesMax).catch(() => Buffer.alloc(0))
      if (response.ok) return answer
      const outage = response.status === 400 ? outageOf?.(answer) : undefined
      return outage ?? httpObjection(response, answer.toString("utf8", 0, answerBytesMax), quoted)
    } finally {
      clearTimeout(timer)
      stopped.removeEventListener("abort", stop)
    }
  }

  const singly = (): Sink => {
    const bodyTemplate = options.body === undefined ? undefined : new Template(options.body, "verbatim")
    const requestFor = (batch: Batch, record: LogRecord): Request => {
      const input = inputOf(record)
      const frame = new Frame(input, job.environment)
      const given = bodyTemplate === undefined ? input.header(headerName.contentType) : undefined
      const body = bodyTemplate?.bytes(frame) ?? record.value ?? Buffer.alloc(0)
      const usual = /^\s*[[{]/.test(body.toString("latin1", 0, 16)) ? "application/json" : "application/octet-stream"
      return requestOf(frame, body, given === undefined ? usual : inHeader(given), idOf(batch, record))
    }
    const send = async (batch: Batch, outcomes: Outcomes, stopped: AbortSignal): Promise<Objection> => {
      let request: Request
      try {
        request = requestFor(batch, batch.records[0])
      } catch (error) {
        return notConverted(error)
      }
      const answer = await post(request, stopped)
      if (!Buffer.isBuffer(answer)) return answer
      outcomes.stored(batch.records)
      return undefined
    }
    return {
      ...limits,
      recordsMax: 1,
      bytesMax: 1,
      send: (batch, outcomes) => attempt((signal) => send(batch, outcomes, signal))
    }
  }

  const inBatches = (format: BatchFormat): Sink => {
    const linesOf = compileLines(format, options.body)
    const isBulk = format === "elasticsearch"
    let nextAction: BulkAction = "index"
    const send = async (batch: Batch, outcomes: Outcomes, stopped: AbortSignal): Promise<Objection> => {
      const action = nextAction
      const { converted, rejections } = await convertAll(
        batch.records,
        (record): Lines => ({
          record,
          text: linesOf(new Frame(inputOf(record), job.environment), idOf(batch, record), action)
        })
      )
      for (const [record, refusal] of rejections) outcomes.refused(record, refusal)
      if (converted.length === 0) return undefined
      const records = converted.map(({ record }) => record)
      const [first, last] = [records[0], records[records.length - 1]]
      const body = Buffer.from(converted.map(({ text }) => text).join(""))
      const frame = new Frame(inputOf(first), job.environment)
      const bulk = { action, quoted, ids: isBulk ? records.map((record) => idOf(batch, record)) : [] }
      const sendAsCreate = (rest: ReadonlyArray<LogRecord>) => {
        nextAction = "create"
        return send({ ...batch, records: rest }, outcomes, stopped)
      }
      const answer = await post(
        requestOf(frame, body, contentTypeByFormat[format], `${idOf(batch, first)}-${last.offset}`),
        stopped,
        isBulk ? (text) => bulkOutage(text, bulk) : undefined
      )
      if (answer instanceof OnlyCreate && action === "index") return sendAsCreate(records)
      if (!Buffer.isBuffer(answer)) return answer
      const objections = isBulk ? bulkOutcomes(answer, bulk) : []
      outcomes.stored(records.filter((_, at) => objections[at] === undefined))
      for (const [at, objection] of objections.entries())
        if (objection instanceof Refusal) outcomes.refused(records[at], objection)
      const outages = objections.filter((objection) => objection instanceof Outage)
      if (action === "index" && outages.length > 0 && outages.every((outage) => outage instanceof OnlyCreate))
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

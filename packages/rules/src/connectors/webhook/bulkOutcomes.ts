/** Reads the result for each document from an answer of Elasticsearch's bulk API. */
import type { BulkAction } from "./core/batchLines.js"
import { getField } from "../../core/Values.js"
import { type Objection, Outage, Refusal } from "../../Connector.js"

/** The parts of the answer that are read here. This replaces the `filter_path` of the connector's URL, which could hide them. */
export const bulkFilter = "errors,error,items.*._id,items.*.status,items.*.error"

/** These errors have the status 400, but concern the index. Every document would get them. */
const aboutIndex = /^(index_closed|invalid_index_name|validation)_exception$/
const aboutIndexReason = /^(no write index is defined|pipeline with id \[.*\] does not exist)/
/** The target is a data stream, or the user has only the privilege `create_doc`. */
const onlyCreateReason = /^(only write ops with an op_type of create|action \[[\w:/]+op_type\/index\] is unauthorized)/

/** The server refuses the action `index`, and may accept `create`. */
export class OnlyCreate extends Outage {}

export interface BulkRequest {
  readonly action: BulkAction
  /** The id that was sent with each document. An ingest pipeline can replace it. */
  readonly ids: ReadonlyArray<string>
  /** Prepares the server's text for display. */
  quoted(text: string): string
}

const objectionOf = (status: number, error: unknown, answered: string, { quoted }: BulkRequest): Outage | Refusal => {
  const [type, reason, cause] = [
    getField(error, "type"),
    getField(error, "reason"),
    getField(getField(error, "caused_by"), "reason")
  ]
  const summary = `${answered}${/^[a-z_]{1,100}_exception$/.test(String(type)) ? `: ${type}` : ""}`
  const detail = reason === undefined ? undefined : `${summary}: ${quoted([reason, cause ?? []].flat().join(": "))}`
  if (onlyCreateReason.test(String(reason))) return new OnlyCreate(`${summary}: the target only accepts new documents`, 0, detail)
  const isAboutDocument =
    [400, 409, 413].includes(status) && !aboutIndex.test(String(type)) && !aboutIndexReason.test(String(reason))
  return isAboutDocument ? new Refusal(summary, detail) : new Outage(summary, 0, detail)
}

const parsed = (answer: Buffer): unknown => {
  try {
    return JSON.parse(answer.toString())
  } catch {
    return undefined
  }
}

/** For a request that was refused as a whole with 400. Returns an outage if the error concerns the index. */
export const bulkOutage = (answer: Buffer, request: BulkRequest): Outage | undefined => {
  const objection = objectionOf(400, getField(parsed(answer), "error"), "the server answered 400", request)
  return objection instanceof Outage ? objection : undefined
}

/** A document that is stored has no objection. Throws an `Outage` for an answer that is not one of the bulk API. */
export const bulkOutcomes = (answer: Buffer, request: BulkRequest): ReadonlyArray<Objection> => {
  const { action, ids } = request
  const body = parsed(answer)
  if (getField(body, "errors") === false) return []
  const items = getField(body, "items")
  if (!Array.isArray(items) || items.length !== ids.length) throw new Outage("the answer is not one of the bulk API")
  const outagesById = new Map<unknown, Outage>()
  return items.map((item, at) => {
    const deletion = getField(item, "delete")
    const result = deletion ?? getField(item, action)
    const [status, id] = [Number(getField(result, "status")), getField(result, "_id") ?? ids[at]]
    // If an earlier version of the document is sent again, this one must follow it. A missing document is already deleted.
    if (status < 300 || (status === 404 && deletion !== undefined)) return action === "index" ? outagesById.get(id) : undefined
    // The id names the record, so a conflict means that an earlier attempt has stored it.
    if (status === 409 && action === "create" && id === ids[at]) return undefined
    const objection = objectionOf(status, getField(result, "error"), `the server answered ${status} for a document`, request)
    if (objection instanceof Outage) outagesById.set(id, objection)
    return objection
  })
}

/** Reads the result for each document from an answer of Elasticsearch's bulk API. */
import { getField } from "../../core/Values.js"
import { type Objection, Outage, Refusal } from "../Connector.js"

/** These errors have the status 400, but concern the index. Every document would get them. */
const aboutIndex = /^(index_closed|invalid_index_name|validation)_exception$/
const aboutIndexReason = /^(no write index is defined|pipeline with id \[.*\] does not exist)/

const outcomeOf = (item: unknown, quoted: (text: string) => string): Objection => {
  const result = getField(item, "create")
  const [status, error] = [Number(getField(result, "status")), getField(result, "error")]
  // The id names the record, so a conflict means that an earlier attempt has stored it.
  if (status < 300 || status === 409) return undefined
  const [type, reason, cause] = [
    getField(error, "type"),
    getField(error, "reason"),
    getField(getField(error, "caused_by"), "reason")
  ]
  const summary = `the server answered ${status} for a document${/^[a-z_]{1,100}_exception$/.test(String(type)) ? `: ${type}` : ""}`
  const detail = reason === undefined ? undefined : `${summary}: ${quoted([reason, cause ?? []].flat().join(": "))}`
  const isAboutDocument =
    (status === 400 || status === 413) && !aboutIndex.test(String(type)) && !aboutIndexReason.test(String(reason))
  return isAboutDocument ? new Refusal(summary, detail) : new Outage(summary, 0, detail)
}

const parsed = (answer: Buffer): unknown => {
  try {
    return JSON.parse(answer.toString())
  } catch {
    return undefined
  }
}

/** A document that is stored has no objection. `quoted` prepares the server's text for display. Throws an `Outage` for any other answer. */
export const bulkOutcomes = (answer: Buffer, count: number, quoted: (text: string) => string): ReadonlyArray<Objection> => {
  const body = parsed(answer)
  if (getField(body, "errors") === false) return []
  const items = getField(body, "items")
  if (!Array.isArray(items) || items.length !== count) throw new Outage("the answer is not one of the bulk API")
  return items.map((item) => outcomeOf(item, quoted))
}

/**
 * The lines of a batched webhook.
 *
 * Invariant: a record's values cannot end its line, and so cannot add a record. In JSON and in InfluxDB's format they cannot add a field.
 */
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import type { Frame } from "../../../core/Frame.js"
import { compileInfluxLines, withoutBreak } from "./influxLines.js"
import { isJson, onOneLine, Template } from "../../../core/Template.js"
import { fail } from "../../../core/Values.js"

export type BatchFormat = NonNullable<OptionsOf<"webhook">["batch"]>

/** Elasticsearch's `index` replaces a document with the same id. Data streams accept only `create`, which keeps it. */
export type BulkAction = "index" | "create"

export type LinesOf = (frame: Frame, id: string, action?: BulkAction) => string

/** The line of Elasticsearch's bulk API that names a document. */
export const bulkLine = (action: BulkAction | "delete", id: string): string => `{"${action}":{"_id":${JSON.stringify(id)}}}\n`

export const contentTypeByFormat: Readonly<Record<BatchFormat, string>> = {
  jsonl: "application/x-ndjson",
  elasticsearch: "application/x-ndjson",
  text: "text/plain; charset=utf-8",
  influxdb: "text/plain; charset=utf-8"
}

const payloadOf = ({ input }: Frame): string => {
  const payload = input.field("payload")
  if (payload === undefined) fail("a tombstone has no payload")
  return typeof payload === "string" ? payload : fail("the payload is not text")
}

/** Returns a function that gives a record's lines, each with its line break, or throws `RuleError`. `id` names a document. */
export const compileLines = (format: BatchFormat, source: string | undefined, precision = "ns"): LinesOf => {
  if (format === "influxdb") {
    const linesOf = compileInfluxLines(source ?? "", precision)
    return (frame) => `${linesOf(frame)}\n`
  }
  const template = source === undefined ? undefined : new Template(source, "verbatim")
  if (format === "text") return (frame) => `${template?.text(frame, withoutBreak) ?? withoutBreak(payloadOf(frame))}\n`
  return (frame, id, action = "index") => {
    const json = template?.jsonLines(frame) ?? payloadOf(frame)
    if (!isJson(json)) fail(`the ${template === undefined ? "payload" : "line"} is not JSON`)
    // With its id, a document that is sent again is not stored twice.
    return `${format === "elasticsearch" ? bulkLine(action, id) : ""}${onOneLine(json)}\n`
  }
}

/**
 * The routes that export a topic as a file.
 */
import * as Schema from "effect/Schema"
import { ExportFormat, ExportPlan } from "../Export.js"
import * as Queries from "../Queries.js"
import { viewer } from "../Route.js"

const whole = Schema.optional(Schema.NumberFromString.pipe(Schema.int(), Schema.nonNegative()))

export const PlanQuery = Schema.Struct({
  ...Queries.TenantQuery.fields,
  partition: whole,
  from: whole,
  to: whole,
  sinceMs: whole,
  untilMs: whole,
  range: Schema.optional(
    Schema.String.pipe(Schema.pattern(/^\d+:\d+-\d+(,\d+:\d+-\d+)*$/, { message: () => "expected 0:0-100,1:0-80" }))
  ),
  subject: Schema.optional(Schema.String),
  version: whole
})

const ExportQuery = Schema.Struct({
  ...PlanQuery.fields,
  format: Schema.optionalWith(ExportFormat, { default: () => "parquet" as const })
})

export const exportRoutes = {
  "GET /topics/:name/export": viewer("A range of a topic as Parquet, Arrow or JSON Lines", {
    query: ExportQuery,
    contentType: "application/octet-stream"
  }),
  "GET /topics/:name/export/plan": viewer("The offsets and the schema that an export would have now", {
    query: PlanQuery,
    answer: ExportPlan
  })
}

/**
 * The routes that export a topic as a file.
 */
import * as Effect from "effect/Effect"
import { NumberText } from "../../json/fields.js"
import * as Schema from "effect/Schema"
import { ExportFormat, ExportPlan } from "../Export.js"
import * as Queries from "../Queries.js"
import { viewer } from "../Route.js"

const whole = Schema.optional(NumberText.check(Schema.isInt(), Schema.isGreaterThanOrEqualTo(0)))

export const PlanQuery = Schema.Struct({
  ...Queries.TenantQuery.fields,
  partition: whole,
  from: whole,
  to: whole,
  sinceMs: whole,
  untilMs: whole,
  range: Schema.optional(
    Schema.String.check(Schema.isPattern(/^\d+:\d+-\d+(,\d+:\d+-\d+)*$/, { message: "expected 0:0-100,1:0-80" }))
  ),
  subject: Schema.optional(Schema.String),
  version: whole
})

const ExportQuery = Schema.Struct({
  ...PlanQuery.fields,
  format: ExportFormat.pipe(Schema.withDecodingDefaultType(Effect.succeed("parquet" as const)))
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

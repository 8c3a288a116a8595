/**
 * `effectmq topic export`: a fixed range of a topic as a file.
 */
import { extname } from "node:path"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import { ExportFormat } from "@effectmq/schemas/admin/Export"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import { adminOptions, call, receive } from "../adminClient/AdminClient.js"
import { failed, usage } from "../CliFailure.js"
import * as Flags from "../options/Flags.js"
import { saveFile } from "../files/saveFile.js"
import { done } from "../output/Output.js"
import { quantityOption, time } from "../options/UnitOptions.js"

const given = Option.getOrUndefined

const formatByExtension: Readonly<Record<string, ExportFormat>> = {
  ".parquet": "parquet",
  ".arrow": "arrow",
  ".arrows": "arrow",
  ".jsonl": "jsonl",
  ".ndjson": "jsonl"
}

/** The file appears only once it is whole. Answers its size. */
const save = (content: ReadableStream<Uint8Array>, file: string) =>
  Effect.gen(function* () {
    const brokeOff = () => failed("the export was aborted: see the broker's log")
    const chunks = Stream.fromReadableStream({ evaluate: () => content, onError: brokeOff })
    let size = 0
    const counted = Stream.tap(chunks, ({ length }) => Effect.sync(() => (size += length)))
    yield* saveFile(file, counted, 0o666)
    return size
  })

export const exportTopic = Command.make(
  "export",
  {
    name: Flags.argument("name", "name of the topic"),
    file: Flags.argument("file", "output file: .parquet, .arrow or .jsonl"),
    format: Flags.optionalChoice("format", ExportFormat.literals, "file format; default: from the file's extension"),
    partition: Flags.optionalInteger("partition", "only this partition"),
    from: Flags.optionalInteger("from", "first offset, in each partition; default: the start"),
    to: Flags.optionalInteger("to", "end offset, exclusive; default: the current end"),
    since: Flag.optional(quantityOption("since", time, "only records from this time on")),
    until: Flag.optional(quantityOption("until", time, "only records up to this time")),
    range: Flags.optionalText("range", "only these offsets, as an earlier export printed them"),
    subject: Flags.optionalText("subject", "the subject that defines the columns; default: the bound subject, or NAME-value"),
    version: Flags.optionalInteger("schema-version", "version of that subject, or 0 for no schema columns; default: the latest"),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const { file, name } = options
      const format = given(options.format) ?? formatByExtension[extname(file)]
      if (format === undefined) return yield* usage(`${file} is not a .parquet, .arrow or .jsonl file: use --format`)
      const query = {
        partition: given(options.partition),
        from: given(options.from),
        to: given(options.to),
        sinceMs: given(options.since),
        untilMs: given(options.until),
        range: given(options.range),
        subject: given(options.subject),
        version: given(options.version)
      }
      const plan = yield* call(options, "GET /topics/:name/export/plan", { params: { name }, query })
      const bytes = yield* save(
        yield* receive(options, "GET /topics/:name/export", { params: { name }, query: { ...plan, format } }),
        file
      )
      const again = `--range ${plan.range}${plan.subject === undefined ? "" : ` --subject ${plan.subject}`} --schema-version ${plan.version}`
      yield* done(options.json, `Wrote ${file} (${bytes} bytes). To reproduce it: ${again}`, { file, format, bytes, ...plan })
    })
).pipe(Command.withDescription("write a range of a topic as Parquet, Arrow or JSON Lines"))

/**
 * `effectmq schema`: the schema registry, and where its subjects are enforced.
 */
import { extname } from "node:path"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as FileSystem from "effect/FileSystem"
import * as Registry from "@effectmq/schemas/admin/Registry"
import {
  BindingTarget,
  Compatibility,
  CompatibilityPolicy,
  Framing,
  RegistryMode,
  type SchemaBinding,
  SchemaType
} from "@effectmq/schemas/metadata/Registry"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { adminOptions, type AdminTarget, call } from "../adminClient/AdminClient.js"
import { failed, usage } from "../CliFailure.js"
import { confirmLoss, withConsent, yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { perform } from "../adminClient/perform.js"
import { nameOptions, namesQuery } from "../options/NameOptions.js"
import { done, json, line, list, record } from "../output/Output.js"
import { textOf } from "../files/TextFile.js"

const given = Option.getOrUndefined

const subject = Flags.argument("subject", "name of the subject; Kafka's serializers use TOPIC-value")

/** `--version` is the command line's own. */
const version = (description: string) => Flags.optionalInteger("schema-version", description)

const typeByExtension: Readonly<Record<string, SchemaType>> = { ".avsc": "AVRO", ".proto": "PROTOBUF", ".json": "JSON" }

const schemaOptions = {
  subject,
  file: Flags.argument("file", "Avro (.avsc), Protobuf (.proto) or JSON Schema (.json)"),
  type: Flags.optionalChoice("type", SchemaType.literals, "schema format; default: from the file's extension"),
  references: Flags.repeatedText("reference", "NAME=SUBJECT or NAME=SUBJECT@VERSION: a schema that it imports")
}

const bodyOf = (options: { file: string; type: Option.Option<SchemaType>; references: ReadonlyArray<string> }) =>
  Effect.gen(function* () {
    const { file } = options
    const type = given(options.type) ?? typeByExtension[extname(file)]
    if (type === undefined) return yield* usage(`${file} is not a .avsc, .proto or .json file: use --type`)
    const references = yield* Effect.forEach(options.references, (reference) => {
      const [, name, subject, version = "-1"] = /^(.+?)=(.+?)(?:@(\d+))?$/.exec(reference) ?? []
      return name === undefined
        ? Effect.fail(usage(`--reference ${reference}: expected NAME=SUBJECT@VERSION`))
        : Effect.succeed({ name, subject, version: Number(version) })
    })
    const read = (yield* FileSystem.FileSystem).readFile(file)
    const bytes = yield* Effect.mapError(read, (error) => usage(`${file} cannot be read: ${error.message}`))
    return { type, references, schema: yield* textOf(file, bytes) }
  })

const register = Command.make(
  "register",
  {
    ...schemaOptions,
    normalize: Flags.flag("normalize", "normalize the schema"),
    id: Flags.optionalInteger("id", "in IMPORT mode: the schema's original id; default: the next id"),
    version: version("in IMPORT mode: the schema's original version; default: the next version"),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const more = { normalize: options.normalize || undefined, id: given(options.id), version: given(options.version) }
      const body = { ...(yield* bodyOf(options)), ...more }
      const found = yield* call(options, "POST /schemas/:subject/versions", { params: { subject: options.subject }, body })
      yield* done(options.json, `The schema is version ${found.version} of ${found.subject}, with the id ${found.id}.`, found)
    })
).pipe(Command.withDescription("add a version to a subject, if it is compatible"))

const check = Command.make("check", { ...schemaOptions, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const answer = yield* call(options, "POST /schemas/:subject/check", {
      params: { subject: options.subject },
      body: yield* bodyOf(options)
    })
    if (options.json) yield* json(answer)
    if (answer.problems.length > 0) return yield* failed(`the schema is incompatible: ${answer.problems.join("; ")}`)
    if (!options.json) yield* line(`The schema is compatible with ${options.subject}.`)
  })
).pipe(Command.withDescription("check that a schema is compatible as the next version"))

const listSubjects = Command.make("list", { ...nameOptions, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const subjects = yield* call(options, "GET /schemas", { query: namesQuery(options) })
    yield* list(options.json, subjects, ["subject", "type", "latest", "id", "compatibility", "mode"], (one) => [
      one.subject,
      one.type,
      one.versions.at(-1) ?? "deleted",
      one.id,
      one.compatibility,
      one.mode
    ])
  })
).pipe(Command.withDescription("list subjects"))

const show = Command.make(
  "show",
  { subject, version: version("version to print; default: the latest"), ...adminOptions },
  (options) =>
    Effect.gen(function* () {
      const found = yield* call(options, "GET /schemas/:subject/versions/:version", {
        params: { subject: options.subject, version: given(options.version) ?? "latest" }
      })
      yield* options.json ? json(found) : line(found.schema)
    })
).pipe(Command.withDescription("print a schema"))

const remove = Command.make(
  "delete",
  {
    subject,
    version: version("only this version"),
    permanent: Flags.flag("permanent", "permanently delete what was soft-deleted"),
    yes,
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const one = given(options.version)
      const what = one === undefined ? `Subject ${options.subject}` : `Version ${one} of ${options.subject}`
      if (options.permanent)
        yield* confirmLoss(options, `${what} will be deleted for good, so records that use it can no longer be decoded.`)
      const { subject } = options
      yield* withConsent(options, (consent) => {
        const query = { permanent: `${options.permanent}`, ...consent } as const
        return one === undefined
          ? call(options, "DELETE /schemas/:subject", { params: { subject }, query })
          : call(options, "DELETE /schemas/:subject/versions/:version", { params: { subject, version: one }, query })
      })
      yield* done(options.json, `${what} is deleted${options.permanent ? " for good" : "; its ids can still be read"}.`)
    })
).pipe(Command.withDescription("delete a subject or a version"))

const config = Command.make(
  "config",
  {
    subject: Argument.optional(subject),
    compatibility: Flags.optionalChoice(
      "compatibility",
      Compatibility.literals,
      "which new versions are accepted; default: unchanged"
    ),
    policy: Flags.optionalChoice(
      "policy",
      CompatibilityPolicy.literals,
      "whether an open JSON object may gain a property; default: unchanged"
    ),
    mode: Flags.optionalChoice(
      "mode",
      RegistryMode.literals,
      "whether schemas can be registered or imported; default: unchanged"
    ),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const body = {
        subject: given(options.subject),
        compatibility: given(options.compatibility),
        compatibilityPolicy: given(options.policy),
        mode: given(options.mode)
      }
      const now = yield* call(options, "PATCH /schema-config", { body })
      yield* record(options.json, now, Object.entries(now))
    })
).pipe(Command.withDescription("show or set a subject's settings, or the defaults"))

const targetOptions = {
  topic: Flags.optionalText("topic", "a stored topic; one of --topic, --filter and --exchange is required; default: none"),
  filter: Flags.optionalText("filter", "an MQTT topic filter; default: none"),
  exchange: Flags.optionalText("exchange", "an AMQP exchange; default: none")
}

const targetOf = (options: Readonly<Record<BindingTarget, Option.Option<string>>>) => {
  const named = BindingTarget.literals.flatMap((target) => Option.toArray(options[target]).map((name) => [target, name] as const))
  return named.length === 1
    ? Effect.succeed(named[0])
    : Effect.fail(usage("exactly one of --topic, --filter and --exchange is required"))
}

const ensureTopic = (target: AdminTarget, name: string) =>
  Effect.flatMap(call(target, "GET /topics", { query: { contains: name } }), (topics) =>
    topics.some((topic) => topic.name === name) ? Effect.void : call(target, "PUT /topics/:name", { params: { name } })
  )

const fateOf = ({ deadLetterTopic, onInvalid }: SchemaBinding): string =>
  onInvalid === "refuse" ? "refused" : onInvalid === "count" ? "only counted" : `stored in ${deadLetterTopic}`

const bind = Command.make(
  "bind",
  {
    subject,
    ...targetOptions,
    deadLetter: Flags.optionalText("dead-letter", "store invalid messages in this topic, which is created; default: refuse them"),
    count: Flags.flag("count", "let invalid messages pass, and count them"),
    framing: Flags.optionalChoice(
      "framing",
      Framing.literals,
      "id: payloads must name their schema; bare: they do not; default: id for Avro, either for the other formats"
    ),
    message: Flags.optionalText(
      "message",
      "the Protobuf message that payloads must be; default: the first, or the one that they name"
    ),
    version: version("version for payloads that name no schema; default: the latest"),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const [target, name] = yield* targetOf(options)
      const deadLetterTopic = given(options.deadLetter)
      if (options.count && deadLetterTopic !== undefined) return yield* usage("use either --dead-letter or --count, not both")
      yield* call(options, "GET /schemas/:subject", { params: { subject: options.subject } })
      if (deadLetterTopic !== undefined) yield* ensureTopic(options, deadLetterTopic)
      const onInvalid = options.count ? "count" : deadLetterTopic === undefined ? "refuse" : "dead-letter"
      const body = {
        subject: options.subject,
        onInvalid,
        deadLetterTopic,
        framing: given(options.framing),
        message: given(options.message),
        version: given(options.version)
      } as const
      const binding = yield* call(options, "PUT /schema-bindings/:target/:name", { params: { target, name }, body })
      yield* done(
        options.json,
        `Messages for the ${target} ${name} must match ${binding.subject}; others are ${fateOf(binding)}.`,
        binding
      )
    })
).pipe(Command.withDescription("check the messages of every protocol against a subject"))

const unbind = Command.make("unbind", { ...targetOptions, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const [target, name] = yield* targetOf(options)
    yield* perform(
      options,
      "DELETE /schema-bindings/:target/:name",
      { params: { target, name } },
      `Messages for the ${target} ${name} are no longer checked.`
    )
  })
).pipe(Command.withDescription("stop checking the messages of a topic, filter or exchange"))

const bindings = Command.make("bindings", adminOptions, (options) =>
  Effect.gen(function* () {
    const all = yield* call(options, "GET /schema-bindings")
    const counts = yield* call(options, "GET /schema-checks")
    const rows = all.map((binding) => ({ ...binding, ...Registry.totalOf(counts, binding) }))
    yield* list(options.json, rows, ["bound", "subject", "invalid are", "valid", "invalid", "last error"], (row) => [
      `${row.target} ${row.name}`,
      row.subject,
      fateOf(row),
      row.valid,
      row.invalid,
      row.lastError?.reason
    ])
  })
).pipe(Command.withDescription("list bindings, with their counts and last errors"))

export const schema = Command.make("schema").pipe(
  Command.withDescription("manage schemas, and bind them to topics"),
  Command.withSubcommands([register, check, listSubjects, show, remove, config, bind, unbind, bindings])
)

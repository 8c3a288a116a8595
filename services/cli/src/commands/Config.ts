/**
 * `effectmq config`: what the broker would run with, from file, environment and flags; what a running one runs with; and changes
 * of that for the whole cluster.
 */
import type { ConfigEntry } from "@effectmq/schemas/admin/Config"
import { valueOfText } from "@effectmq/schemas/config/Key"
import { environmentNameOf, keyNamed } from "@effectmq/schemas/config/Settings"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import { problemToString } from "@effectmq/schemas/config/ConfigError"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { adminOptions, call, json, nodeOptions } from "../adminClient/AdminClient.js"
import { usage } from "../CliFailure.js"
import { withConsent, yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { done, json as printJson, line, record, table } from "../output/Output.js"
import { loadSettings, settingsOptions } from "../options/SettingsOptions.js"

const withEnvironment = (entry: ConfigEntry) => ({ ...entry, environment: environmentNameOf(entry.key) })

const valueToString = (value: unknown): string =>
  value === null ? "-" : typeof value === "string" ? value : JSON.stringify(value)

const print = (asJson: boolean, entries: ReadonlyArray<ConfigEntry>) => {
  if (asJson) return printJson(entries.map(withEnvironment))
  const rows = entries.map((entry) => [
    entry.key,
    valueToString(entry.value),
    entry.unit,
    entry.problem === undefined ? entry.source : `${entry.source}, ignored`,
    entry.dynamic ? "dynamic" : "at start",
    entry.doc
  ])
  return line(table(["key", "value", "unit", "source", "changes", "description"], rows))
}

/** One key with all there is to know of it. */
const printOne = (asJson: boolean, entry: ConfigEntry) =>
  record(asJson, withEnvironment(entry), [
    ["key", entry.key],
    ["value", valueToString(entry.value)],
    ["unit", entry.unit === "" ? undefined : entry.unit],
    ["source", entry.source],
    ["started with", entry.hidden && `${valueToString(entry.hidden.value)} (${entry.hidden.source})`],
    ["ignored", entry.problem],
    ["changes", entry.dynamic ? "dynamic" : "at start"],
    ["environment", environmentNameOf(entry.key)],
    ["description", entry.doc]
  ])

const key = Flags.argument("key", "name of a setting, such as log.level")

const show = Command.make(
  "show",
  {
    key: Argument.optional(key),
    ...settingsOptions,
    running: Flags.flag("running", "ask the running broker instead"),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const name = Option.getOrUndefined(options.key)
      if (options.running) {
        if (name === undefined) return yield* print(options.json, yield* call(options, "GET /config"))
        return yield* printOne(options.json, yield* call(options, "GET /config/:key", { params: { key: name } }))
      }
      const { configEntries } = yield* Effect.promise(() => import("@effectmq/schemas/admin/ConfigEntries"))
      const entries = configEntries(yield* loadSettings(options))
      if (name === undefined) return yield* print(options.json, entries)
      const entry = entries.find((each) => each.key === name)
      if (entry === undefined) return yield* Effect.fail(usage(`unknown configuration key ${name}`))
      yield* printOne(options.json, entry)
    })
).pipe(Command.withDescription("print every key, or one, with its value and where it came from"))

const value = Flags.argument("value", "the new value; sizes and durations may have a unit, and lists and objects are JSON")

const set = Command.make("set", { key, value, yes, ...nodeOptions }, (options) =>
  Effect.gen(function* () {
    const definition = keyNamed(options.key)
    const wished = definition === undefined ? options.value : valueOfText(definition, options.value)
    const entry = yield* withConsent(options, (query) =>
      call(options, "PUT /config/:key", { params: { key: options.key }, query, body: { value: wished } })
    )
    yield* done(options.json, `${entry.key} is ${valueToString(entry.value)} in the whole cluster.`, withEnvironment(entry))
  })
).pipe(Command.withDescription("change a dynamic key on all nodes, persistently"))

const unset = Command.make("unset", { key, yes, ...nodeOptions }, (options) =>
  Effect.gen(function* () {
    const entry = yield* withConsent(options, (query) =>
      call(options, "DELETE /config/:key", { params: { key: options.key }, query })
    )
    const now = entry === null ? "" : ` On the node that was asked it is ${valueToString(entry.value)} (${entry.source}).`
    yield* done(options.json, `${options.key} is no longer set in the cluster.${now}`, entry && withEnvironment(entry))
  })
).pipe(Command.withDescription("revert a key to each node's startup value"))

const validate = Command.make("validate", { ...settingsOptions, json }, (options) =>
  Effect.gen(function* () {
    const { startProblems } = yield* Effect.promise(() => import("@effectmq/server/settings/StartProblems"))
    const resolved = yield* loadSettings(options)
    const problems = yield* startProblems(resolved)
    if (problems.length > 0) return yield* Effect.fail(usage(problems.join("\n")))
    const ignored = resolved.retired?.map(problemToString)
    const text = ["The configuration is valid.", ...(ignored ?? []).map((problem) => `This setting is ignored: ${problem}`)].join(
      "\n"
    )
    yield* done(options.json, text, { valid: true, ignored })
  })
).pipe(Command.withDescription("check the configuration file, environment and flags without starting a broker"))

const document = Command.make("document", {}, () =>
  Effect.gen(function* () {
    const { documentation } = yield* Effect.promise(() => import("@effectmq/schemas/config/Document"))
    yield* line(documentation().replace(/\n$/, ""))
  })
).pipe(Command.withDescription("print the page docs/reference/configuration.md"))

export const config = Command.make("config").pipe(
  Command.withDescription("show, validate and change the configuration"),
  Command.withSubcommands([show, set, unset, validate, document])
)

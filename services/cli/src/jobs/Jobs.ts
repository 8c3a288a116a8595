/**
 * What `effectmq rule` and `effectmq connector` have in common.
 */
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import type { JobStatus, StartAt } from "@effectmq/schemas/admin/Rules"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { type AdminTarget, adminOptions, call } from "../adminClient/AdminClient.js"
import { adminPortOf, toCliFailure } from "../adminClient/adminPort.js"
import { readDocument } from "../files/readDocument.js"
import { type CliFailure, failed, usage } from "../CliFailure.js"
import { withConsent, yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { perform } from "../adminClient/perform.js"
import { type Cell, date, done } from "../output/Output.js"
import { quantityOption, seconds, time } from "../options/UnitOptions.js"

export const name = Flags.argument("name", "name of the rule or connector")

const absent = <A>(option: Flag.Flag<A>, description: string) =>
  option.pipe(Flag.withDescription(description), Flag.optional, Flag.map(Option.getOrUndefined))

export const text = (flag: string, description: string) => absent(Flag.String(flag), description)
export const integer = (flag: string, description: string) => absent(Flag.Int(flag), description)
export const duration = (flag: string, description: string) =>
  quantityOption(flag, seconds, description).pipe(Flag.optional, Flag.map(Option.getOrUndefined))
export const choice = <const A extends ReadonlyArray<string>>(flag: string, choices: A, description: string) =>
  absent(Flag.Literals(flag, choices), description)
export const texts = (flag: string, description: string) => Flags.repeatedText(flag, description)

export const jobOptions = {
  start: text(
    "start",
    "where to start in a stored topic: earliest, latest, an offset, or a time such as 2026-01-31T09:00Z or 2h (ago); default: latest, or earliest for Parquet"
  ),
  user: text("user", "act with this user's rights; default: all rights in the tenant"),
  deadLetterTopic: text(
    "dead-letter",
    "topic for messages that cannot be processed; default: rule.NAME.dead or connector.NAME.dead"
  ),
  replace: Flags.flag("replace", "replace an existing one with that name"),
  ...adminOptions
}

export const startOf = (given: string | undefined): Effect.Effect<StartAt | undefined, CliFailure> => {
  if (given === undefined || given === "earliest" || given === "latest") return Effect.succeed(given)
  if (/^\d+$/.test(given)) return Effect.succeed({ offset: Number(given) })
  const timeMs = time.parse(given)
  return timeMs !== undefined
    ? Effect.succeed({ timeMs })
    : Effect.fail(usage(`--start ${given}: expected earliest, latest, an offset, or ${time.expected}`))
}

export const headersOf = (
  given: ReadonlyArray<string>,
  flag = "--header"
): Effect.Effect<Record<string, string> | undefined, CliFailure> => {
  if (given.some((header) => header.indexOf("=") < 1)) return Effect.fail(usage(`${flag}: expected NAME=VALUE`))
  const pairs = given.map((header) => [header.slice(0, header.indexOf("=")), header.slice(header.indexOf("=") + 1)])
  return Effect.succeed(given.length === 0 ? undefined : Object.fromEntries(pairs))
}

export const stateOf = (isPaused: boolean | undefined, { problem, waitsForMirror }: JobStatus): string => {
  if (isPaused === true) return "paused"
  if (problem !== undefined) return "retrying"
  return waitsForMirror === undefined ? "running" : `waiting for mirror ${waitsForMirror}`
}

export const lagOf = ({ isLagPartial, lag }: JobStatus) => (isLagPartial ? `${lag} or more` : lag)

export const statusFields = (status: JobStatus): ReadonlyArray<readonly [string, Cell]> => [
  ["problem", status.problem],
  ["received", status.received],
  ["sent", status.sent],
  ["failed", status.failed],
  ["dead letters", status.deadLetters],
  ["lag", lagOf(status)],
  ["skipped", status.skipped],
  ...status.errors.map(
    ({ atMs, count, message }) => ["error", `${date(atMs)}  ${message}${count > 1 ? ` (${count} times)` : ""}`] as const
  )
]

const Definitions = Schema.Record(Schema.String, Schema.Record(Schema.String, Schema.Unknown))

const definitionsIn = (path: string) =>
  Effect.gen(function* () {
    const parsed = yield* readDocument(path)
    return Schema.is(Definitions)(parsed)
      ? Object.entries(parsed)
      : yield* Effect.fail(failed(`${path} must map names to definitions`))
  })

/** The steps of `effectmq apply` for some rules or connectors of one tenant. */
const planJobs = (target: AdminTarget & { readonly tenant: string }, noun: "rule" | "connector", definitions: object) =>
  Effect.gen(function* () {
    const { decodeTenantEntry } = yield* Effect.promise(() => import("@effectmq/schemas/apply/ClusterFile"))
    const kinds = yield* Effect.promise(() => import("@effectmq/schemas/apply/kinds/jobs"))
    const entry = yield* Effect.mapError(decodeTenantEntry({ [`${noun}s`]: definitions }), ({ message }) => usage(message))
    const scope = {
      admin: adminPortOf(target),
      query: { tenant: target.tenant },
      entry,
      prune: false,
      isNew: false,
      environment: {}
    }
    const steps = yield* Effect.mapError(kinds[`${noun}s`].plan(scope), toCliFailure)
    return steps.filter(({ action }) => action !== "remove")
  })

/** How an existing rule or connector differs from the body of a request. The body is compared as it is sent, without undefined fields. */
export const jobDifference = (
  options: AdminTarget & { readonly tenant: string; readonly name: string },
  noun: "rule" | "connector",
  body: object
) => Effect.map(planJobs(options, noun, { [options.name]: JSON.parse(JSON.stringify(body)) }), ([step]) => step?.details)

const apply = (noun: "rule" | "connector") =>
  Command.make(
    "apply",
    {
      files: Flags.argument("file", "YAML or JSON: each name with its definition").pipe(Argument.atLeast(1)),
      ...adminOptions
    },
    (options) =>
      Effect.gen(function* () {
        const definitions = (yield* Effect.forEach(options.files, definitionsIn)).flat()
        const steps = yield* planJobs(options, noun, Object.fromEntries(definitions))
        const { runPlan } = yield* Effect.promise(() => import("@effectmq/schemas/apply/Plan"))
        yield* Effect.mapError(runPlan({ steps, kept: [] }), toCliFailure)
        const names = definitions.map(([name]) => name)
        yield* done(options.json, `Applied ${names.join(", ") || "nothing"}.`, names)
      })
  ).pipe(Command.withDescription(`create or replace the ${noun}s that files define`))

const resumeConnectors = Command.make(
  "resume",
  {
    name: Argument.optional(name),
    restored: Flags.flag("restored", "instead of a name: all connectors of the tenant that a restore has paused"),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const resume = (name: string) => call(options, "POST /connectors/:name/resume", { params: { name } })
      if (options.restored === Option.isSome(options.name)) return yield* usage("give either a connector's name or --restored")
      if (Option.isSome(options.name))
        return yield* Effect.andThen(
          resume(options.name.value),
          done(options.json, `The connector ${options.name.value} is resumed.`)
        )
      const names = (yield* call(options, "GET /connectors")).flatMap((one) => (one.isPausedByRestore === true ? [one.name] : []))
      yield* Effect.forEach(names, resume)
      yield* done(options.json, `Resumed ${names.join(", ") || "nothing"}.`, names)
    })
).pipe(Command.withDescription("resume a connector"))

const deleteConnector = Command.make("delete", { name, yes, ...adminOptions }, (options) =>
  withConsent(options, (query) =>
    perform(
      options,
      "DELETE /connectors/:name",
      { params: { name: options.name }, query },
      `The connector ${options.name} is deleted.`
    )
  )
).pipe(Command.withDescription("delete a connector"))

/** `apply`, `pause`, `resume` and `delete`. */
export const controls = (noun: "rule" | "connector") => {
  const control = (verb: "pause" | "resume" | "delete") =>
    Command.make(verb, { name, ...adminOptions }, (options) => {
      const route = verb === "delete" ? (`DELETE /${noun}s/:name` as const) : (`POST /${noun}s/:name/${verb}` as const)
      return perform(options, route, { params: { name: options.name } }, `The ${noun} ${options.name} is ${verb}d.`)
    }).pipe(Command.withDescription(`${verb} a ${noun}`))
  return noun === "rule"
    ? ([apply(noun), control("pause"), control("resume"), control("delete")] as const)
    : ([apply(noun), control("pause"), resumeConnectors, deleteConnector] as const)
}

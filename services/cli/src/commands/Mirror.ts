/**
 * `effectmq mirror`: copies topics from another Kafka-compatible cluster at equal offsets, and switches over to the copies.
 */
import process from "node:process"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import { type MirroredTopicView, type MirrorView, showsLoss } from "@effectmq/schemas/admin/Mirrors"
import { isLagKnown } from "@effectmq/schemas/admin/isLagKnown"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { adminOptions, call } from "../adminClient/AdminClient.js"
import { createOnce } from "../adminClient/createOnce.js"
import { failed, usage } from "../CliFailure.js"
import { confirmLoss, requireConsent, withConsent, yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { kafkaLoginOf, kafkaLoginOptions } from "../jobs/kafkaLoginOptions.js"
import { perform } from "../adminClient/perform.js"
import { date, done, json, line, printable, table } from "../output/Output.js"
import { bytes, quantityOption } from "../options/UnitOptions.js"
import { duration, text, texts } from "../jobs/Jobs.js"

const name = Flags.argument("name", "name of the mirror")

/** The login is split off by hand, because it may be a reference such as `${file:NAME}`, which is not valid in a URL. */
const splitLogin = (url: string) =>
  Effect.try({
    try: () => {
      const [, scheme = "", login, rest = ""] = /^([a-z]+):\/\/(?:(.*)@)?([^@]*)$/s.exec(url) ?? []
      const [, username, password] = /^([^:]*):(.*)$/s.exec(login ?? "") ?? []
      if (login !== undefined && password === undefined) throw new Error("no password")
      const decoded = (part: string | undefined) => (part ? decodeURIComponent(part) : undefined)
      return { scheme, rest, username: decoded(username), password: decoded(password) }
    },
    catch: () => usage("a login in a URL is written as user:password@, with special characters percent-encoded")
  })

const create = Command.make(
  "create",
  {
    name,
    url: Flags.argument(
      "url",
      "the source: kafka:// or, with TLS, kafkas://, then user:password@ if needed, then host:port,host:port"
    ),
    topics: texts("topic", "a topic to copy, in which * stands for any text"),
    excludedTopics: texts("exclude", "a topic to leave out, with the same wildcard"),
    groups: texts("group", "a consumer group whose offsets are copied, with the same wildcard; default: all"),
    noGroups: Flags.flag("no-groups", "copy no offsets of consumer groups"),
    copiesAcls: Flags.flag("acls", "copy the source's ACLs"),
    registry: text(
      "schema-registry",
      "copy the schemas of this registry with their ids; a URL with user:password@ if needed; default: that of an EffectMQ source"
    ),
    noSchemas: Flags.flag("no-schemas", "do not copy the schemas of an EffectMQ source"),
    ...kafkaLoginOptions,
    user: text("user", "act with this user's rights; default: all rights in the tenant"),
    rate: quantityOption("rate", bytes, "maximum bytes per second that each node copies; default: no limit").pipe(Flag.optional),
    lagAlarmSeconds: duration("lag-alarm", "raise an alarm when the copy is this far behind (a number is seconds); default: 1m"),
    replace: Flags.flag("replace", "replace the options of an existing mirror"),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const { copiesAcls, excludedTopics, groups, lagAlarmSeconds, noGroups, scope, tokenUrl, topics, user } = options
      const { password, rest, scheme, username } = yield* splitLogin(options.url)
      const { mechanism = tokenUrl === undefined ? "PLAIN" : "OAUTHBEARER" } = options
      if (scheme !== "kafka" && scheme !== "kafkas") return yield* usage("the URL must begin with kafka:// or kafkas://")
      if (topics.length === 0) return yield* usage("name at least one --topic, or --topic '*' for all")
      if (noGroups && groups.length > 0) return yield* usage("--group and --no-groups exclude each other")
      if (password === undefined && (options.mechanism ?? tokenUrl ?? scope ?? options.extensions[0]) !== undefined)
        return yield* usage("--mechanism, --token-url, --scope and --sasl-extension need a login in the URL")
      if (options.noSchemas && options.registry !== undefined)
        return yield* usage("--schema-registry and --no-schemas exclude each other")
      const { extensions, tls = {} } = yield* kafkaLoginOf(options)
      const registry = options.registry === undefined ? undefined : yield* splitLogin(options.registry)
      const body = {
        brokers: rest.split(",").map((broker) => (/:\d+$/.test(broker) ? broker : `${broker}:9092`)),
        tls: scheme === "kafkas" ? tls : undefined,
        sasl: password === undefined ? undefined : { mechanism, username, password, tokenUrl, scope, extensions },
        iamRegion: options.iamRegion,
        topics,
        excludedTopics: excludedTopics.length > 0 ? excludedTopics : undefined,
        groups: noGroups || groups.length > 0 ? groups : undefined,
        copiesAcls,
        copiesSchemas: options.noSchemas ? false : undefined,
        schemaRegistry: registry && {
          url: `${registry.scheme}://${registry.rest}`,
          username: registry.username,
          password: registry.password
        },
        user,
        bytesPerSecondMax: Option.getOrUndefined(options.rate),
        lagAlarmSeconds
      }
      const params = { name: options.name }
      yield* createOnce(options, {
        what: `mirror ${options.name}`,
        create: Effect.flatMap(call(options, "PUT /mirrors/:name", { params, body, mustBeNew: !options.replace }), (view) =>
          done(options.json, `Mirror ${view.name} copies ${topics.join(", ")} from ${view.options.brokers.join(", ")}.`, view)
        ),
        read: options.replace ? undefined : call(options, "GET /mirrors/:name", { params }),
        difference: () =>
          Effect.map(call(options, "POST /mirrors/:name/compare", { params, body }), ({ differences }) => differences.join(", ")),
        changedBy: "--replace"
      })
    })
).pipe(Command.withDescription("start to copy topics from another cluster, at equal offsets"))

const findingsOf = ({ divergent, lastContactAtMs, losses, name, skipped }: MirroredTopicView): ReadonlyArray<string> => [
  ...(skipped > 0 ? [`${name}: the source deleted ${skipped} offsets before they were copied`] : []),
  ...divergent.map(
    ({ from, partition, to }) => `${name}, partition ${partition}: only this cluster has offsets ${from} to ${to - 1}`
  ),
  ...(lastContactAtMs === undefined
    ? []
    : [`${name}: records that the source received after ${date(lastContactAtMs)} may be missing`]),
  ...losses.flatMap(({ abortedTransactions, endOffset, partition, sourceEndOffset }) =>
    [
      sourceEndOffset === undefined && `the source's end is not known, so offsets from ${endOffset} on may be missing`,
      sourceEndOffset !== undefined &&
        sourceEndOffset > endOffset &&
        `offsets ${endOffset} to ${sourceEndOffset - 1} are missing`,
      abortedTransactions !== undefined && `open transactions aborted: ${abortedTransactions}`
    ].flatMap((loss) => (loss === false ? [] : [`${name}, partition ${partition}: ${loss}`]))
  )
]

const differencesOf = ({ differences = [], isCompared }: MirrorView): ReadonlyArray<string> => [
  ...(differences.length > 0 ? ["Differences from the source:"] : []),
  ...differences.map(({ area, opensRights, text }) => `  ${opensRights === true ? "OPEN RIGHTS" : area}: ${text}`),
  ...(isCompared === false ? ["The rights, users and settings of the two sides have not been compared yet."] : []),
  ...(isCompared === true && differences.length === 0 ? ["No difference from the source was found."] : [])
]

const textOf = (view: MirrorView): string => {
  const { name, options, problems, state, topics, warnings } = view
  const rows = topics.map((topic) => {
    const isCopying = topic.state === "copying"
    const lag = isCopying && !isLagKnown(topic) ? "unknown" : topic.lag
    return [
      topic.name,
      topic.state,
      topic.partitions,
      isCopying ? lag : undefined,
      isCopying ? `${topic.lagSeconds}s` : undefined,
      topic.problem
    ]
  })
  return [
    `Mirror ${name} of ${options.brokers.join(", ")}: ${state}`,
    table(["topic", "state", "partitions", "lag", "behind", "problem"], rows),
    ...topics.flatMap(findingsOf),
    ...differencesOf(view),
    ...problems.map((problem) => `Problem: ${problem}`),
    ...warnings.map((warning) => `Warning: ${warning}`)
  ].join("\n")
}

const status = Command.make("status", { name: Argument.optional(name), ...adminOptions }, (options) =>
  Option.match(options.name, {
    onSome: (one) =>
      Effect.flatMap(call(options, "GET /mirrors/:name", { params: { name: one } }), (view) =>
        done(options.json, textOf(view), view)
      ),
    onNone: () =>
      Effect.flatMap(call(options, "GET /mirrors"), (views) =>
        options.json ? json(views) : line(views.map(textOf).join("\n\n") || "There are no mirrors.")
      )
  })
).pipe(Command.withDescription("show the lag, the problems and the differences from the source of one mirror, or of all"))

const reportEnd = (asJson: boolean, view: MirrorView) =>
  Effect.andThen(
    done(asJson, textOf(view), view),
    view.state === "promoted"
      ? Effect.void
      : failed("the copying has ended, and the topics become writable as soon as all their partitions are online")
  )

const promote = Command.make(
  "promote",
  {
    name,
    timeoutSeconds: duration("timeout", "how long to wait for the copy to catch up (a number is seconds); default: 20s"),
    acceptsOpenRights: Flags.flag("accept-open-rights", "promote even if clients that the source refuses are allowed here"),
    ...adminOptions
  },
  ({ timeoutSeconds, ...options }) => {
    const answerMsMax = ((timeoutSeconds ?? 20) + 60) * 1000
    const body = { timeoutSeconds, acceptsOpenRights: options.acceptsOpenRights || undefined }
    return Effect.flatMap(
      call(options, "POST /mirrors/:name/promote", { params: { name: options.name }, body, answerMsMax }),
      (view) => reportEnd(options.json, view)
    )
  }
).pipe(Command.withDescription("check that the source is quiet and fully copied, and make the topics writable"))

const uncopiedLoss = "Records that the mirror has not copied yet will be missing here, and open transactions are aborted."

const failover = Command.make("failover", { name, yes, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    // A failover must work even if the status cannot be read.
    const before = yield* Effect.orElseSucceed(
      call(options, "GET /mirrors/:name", { params: { name: options.name } }),
      () => undefined
    )
    yield* confirmLoss(options, [uncopiedLoss, ...(before === undefined ? [] : differencesOf(before))].join("\n"))
    const after = yield* call(options, "POST /mirrors/:name/failover", { params: { name: options.name } })
    yield* reportEnd(options.json, { ...after, differences: before?.differences?.filter(({ area }) => area !== "records") })
  })
).pipe(Command.withDescription("make the topics writable without the source, and report what may be lost"))

const resume = Command.make(
  "resume",
  {
    name,
    topic: Argument.optional(
      Flags.argument("topic", "name of the stopped topic; default: resume a mirror that a restore has paused")
    ),
    yes,
    ...adminOptions
  },
  ({ topic: given, ...options }) =>
    Effect.gen(function* () {
      const topic = Option.getOrUndefined(given)
      if (topic !== undefined)
        yield* confirmLoss(options, "If the source was restored or truncated, the copy will have records of two histories.")
      const view = yield* call(options, "POST /mirrors/:name/resume", { params: { name: options.name }, body: { topic } })
      yield* done(options.json, `Mirror ${view.name} copies ${topic ?? "its topics"} again.`, view)
    })
).pipe(Command.withDescription("continue after a restore, or with a topic whose history the mirror could not check"))

/** Says why a lag of 0 does not prove that everything was copied. */
const doubtOf = ({ problems, topics }: MirrorView): string | undefined => {
  const reasons = topics.flatMap(({ name, problem, state, unknownPartitions }) => {
    if (problem !== undefined) return `${name}: ${problem}`
    return state !== "copying" || unknownPartitions > 0 ? `the lag of ${name} is unknown` : []
  })
  const [first, ...others] = [...problems, ...reasons]
  const more = others.length > 0 ? ` (and ${others.length} more)` : ""
  return first && `The mirror cannot tell whether the source has further records: ${first}${more}`
}

const remove = Command.make("delete", { name, yes, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const view = yield* call(options, "GET /mirrors/:name", { params: { name: options.name } })
    const loss = view.state === "copying" ? [`The mirror was not promoted. ${uncopiedLoss}`, ...differencesOf(view)] : []
    const doubt = loss.length > 0 ? doubtOf(view) : undefined
    if (doubt !== undefined) process.stderr.write(`Warning: ${printable(doubt)}\n`)
    if (loss.length > 0) yield* (showsLoss(view) ? requireConsent : confirmLoss)(options, loss.join("\n"))
    const sentence = [`The mirror ${options.name} is deleted. Its topics remain.`, ...loss].join("\n")
    yield* withConsent({ yes: options.yes || showsLoss(view) }, (query) =>
      perform(options, "DELETE /mirrors/:name", { params: { name: options.name }, query }, sentence)
    )
  })
).pipe(Command.withDescription("delete a mirror; its topics stay, and become writable"))

export const mirror = Command.make("mirror").pipe(
  Command.withDescription("copy topics from Kafka or another site at equal offsets, and switch over"),
  Command.withSubcommands([create, status, promote, failover, resume, remove])
)

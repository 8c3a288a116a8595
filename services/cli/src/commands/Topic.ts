/**
 * `effectmq topic`: stored topics.
 */
import { TopicList, TopicPartitionList, type TopicRecord, TopicRecords } from "@effectmq/schemas/admin/Topics"
import { engineNames, EngineName } from "@effectmq/schemas/Ids"
import { Topic, TopicCleanup, TopicDurability, topicSettingName } from "@effectmq/schemas/metadata/Topic"
import * as Args from "@effect/cli/Args"
import * as Command from "@effect/cli/Command"
import * as Options from "@effect/cli/Options"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { adminOptions, call } from "../AdminClient.js"
import { usage } from "../CliFailure.js"
import { nameOptions, namesQuery } from "../NameOptions.js"
import { date, done, json, line, list, payloadOf, record, table } from "../Output.js"
import { exportTopic } from "./TopicExport.js"

const name = Args.text({ name: "name" }).pipe(Args.withDescription("name of the topic"))

/** A whole number, or `none` where a limit can be taken away. */
const limit = (option: string, description: string) =>
  Options.text(option).pipe(Options.withDescription(description), Options.optional)

const changeable = {
  partitions: Options.integer("partitions").pipe(
    Options.withDescription("number of partitions; can only grow"),
    Options.optional
  ),
  replicas: Options.integer("replicas").pipe(
    Options.withDescription("replicas of each partition; default: the cluster's"),
    Options.optional
  ),
  retentionMs: limit("retention-ms", "retention time in ms; none keeps all"),
  retentionBytes: limit("retention-bytes", "bytes kept per partition; none keeps all"),
  cleanup: Options.choice("cleanup", TopicCleanup.literals).pipe(
    Options.withDescription("delete by age and size, or keep the newest of every key"),
    Options.optional
  ),
  durability: Options.choice("durability", TopicDurability.literals).pipe(
    Options.withDescription("when a write counts as durable"),
    Options.optional
  ),
  mqttFilter: Options.text("mqtt-filter").pipe(
    Options.withDescription("store MQTT messages that match this filter; none removes the binding"),
    Options.optional
  ),
  timestampType: Options.choice("timestamp-type", ["CreateTime", "LogAppendTime"]).pipe(
    Options.withDescription("whether Kafka records carry the producer's timestamp or the append time"),
    Options.optional
  ),
  maxMessageBytes: limit("max-message-bytes", "largest batch accepted from Kafka producers; none uses kafka.maxBatchBytes"),
  tier: Options.choice("tier", ["on", "off", "default"]).pipe(
    Options.withDescription("whether closed segments move to the storage tier; default: the broker's setting"),
    Options.optional
  ),
  localRetentionMs: limit("local-retention-ms", "how long tiered data also stays on disk; none uses the broker's setting"),
  localRetentionBytes: limit(
    "local-retention-bytes",
    "bytes per partition of tiered data that also stay on disk; none uses the broker's setting"
  )
}

interface Changes {
  readonly partitions: Option.Option<number>
  readonly replicas: Option.Option<number>
  readonly retentionMs: Option.Option<string>
  readonly retentionBytes: Option.Option<string>
  readonly cleanup: Option.Option<string>
  readonly durability: Option.Option<string>
  readonly mqttFilter: Option.Option<string>
  readonly timestampType: Option.Option<string>
  readonly maxMessageBytes: Option.Option<string>
  readonly tier: Option.Option<"on" | "off" | "default">
  readonly localRetentionMs: Option.Option<string>
  readonly localRetentionBytes: Option.Option<string>
}

const limitOf = (option: string, given: Option.Option<string>) =>
  Effect.gen(function* () {
    if (Option.isNone(given)) return undefined
    if (given.value === "none") return null
    if (!/^\d{1,15}$/.test(given.value))
      return yield* Effect.fail(usage(`--${option}: expected a whole number or none, got ${given.value}`))
    return Number(given.value)
  })

/** The settings that the options leave of those before; undefined where no option is about them. */
const settingsOf = (changes: Changes, before: Topic["settings"] = []) =>
  Effect.gen(function* () {
    const tier = Option.getOrUndefined(changes.tier)
    const said: ReadonlyArray<readonly [name: string, value: string | number | null | undefined]> = [
      [topicSettingName.batchBytesMax, yield* limitOf("max-message-bytes", changes.maxMessageBytes)],
      [topicSettingName.timestampType, Option.getOrUndefined(changes.timestampType)],
      [topicSettingName.tier, tier && (tier === "default" ? null : String(tier === "on"))],
      [topicSettingName.localRetentionMs, yield* limitOf("local-retention-ms", changes.localRetentionMs)],
      [topicSettingName.localRetentionBytes, yield* limitOf("local-retention-bytes", changes.localRetentionBytes)]
    ]
    if (said.every(([, value]) => value === undefined)) return undefined
    const byKey = new Map(before.map(({ key, value }) => [key, value]))
    for (const [name, value] of said) {
      if (value === null) byKey.delete(name)
      else if (value !== undefined) byKey.set(name, String(value))
    }
    return [...byKey].map(([key, value]) => ({ key, value }))
  })

/** undefined leaves a field as it is, null takes it away. */
const bodyOf = (changes: Changes) =>
  Effect.gen(function* () {
    const filter = Option.getOrUndefined(changes.mqttFilter)
    return {
      partitions: Option.getOrUndefined(changes.partitions),
      replicas: Option.getOrUndefined(changes.replicas),
      retentionMs: yield* limitOf("retention-ms", changes.retentionMs),
      retentionBytes: yield* limitOf("retention-bytes", changes.retentionBytes),
      cleanup: Option.getOrUndefined(changes.cleanup),
      durability: Option.getOrUndefined(changes.durability),
      mqttFilter: filter === "none" ? null : filter
    }
  })

const withoutNulls = (body: Readonly<Record<string, unknown>>) =>
  Object.fromEntries(Object.entries(body).filter(([, value]) => value !== null))

const show = (asJson: boolean, topic: Topic) =>
  record(asJson, topic, [
    ["name", topic.name],
    ["tenant", topic.tenant],
    ["engine", topic.engine],
    ["partitions", topic.partitions],
    ...(topic.replicas === undefined ? [] : [["replicas", topic.replicas] as const]),
    ["retention, ms", topic.retentionMs ?? "all"],
    ["retention, bytes", topic.retentionBytes ?? "all"],
    ["cleanup", topic.cleanup],
    ["durability", topic.durability],
    ["MQTT filter", topic.mqttFilter],
    ...(topic.settings ?? []).map(({ key, value }) => [key, value] as const),
    ["created", date(topic.createdAtMs)]
  ])

const engine = Options.text("engine").pipe(
  Options.withSchema(EngineName),
  Options.withDescription(`storage engine: ${engineNames.join(", ")}, or your own; it must be configured`),
  Options.optional
)

const create = Command.make(
  "create",
  {
    name,
    engine,
    ...changeable,
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const settings = yield* settingsOf(options)
      const body = { engine: Option.getOrUndefined(options.engine), settings, ...withoutNulls(yield* bodyOf(options)) }
      const topic = yield* call(options, { method: "PUT", path: ["topics", options.name], body }, Topic)
      yield* done(
        options.json,
        `Created topic ${topic.name}: ${topic.partitions} ${topic.partitions === 1 ? "partition" : "partitions"}, engine ${topic.engine}${topic.replicas === undefined ? "" : `, replicas: ${topic.replicas}`}.`,
        topic
      )
    })
).pipe(Command.withDescription("make a topic"))

const alter = Command.make("alter", { name, engine, ...changeable, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const path = ["topics", options.name]
    const { localRetentionBytes, localRetentionMs, maxMessageBytes, tier, timestampType } = options
    const isAboutSettings = [localRetentionBytes, localRetentionMs, maxMessageBytes, tier, timestampType].some(Option.isSome)
    const before = isAboutSettings ? (yield* call(options, { path }, Topic)).settings : undefined
    const engine = Option.getOrUndefined(options.engine)
    const body = { engine, settings: yield* settingsOf(options, before), ...(yield* bodyOf(options)) }
    yield* show(options.json, yield* call(options, { method: "PATCH", path, body }, Topic))
  })
).pipe(Command.withDescription("change a topic"))

const listTopics = Command.make("list", { ...nameOptions, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const topics = yield* call(options, { path: ["topics"], query: namesQuery(options) }, TopicList)
    yield* list(options.json, topics, ["name", "engine", "partitions", "cleanup", "durability", "mqtt filter"], (topic) => [
      topic.name,
      topic.engine,
      topic.partitions,
      topic.cleanup,
      topic.durability,
      topic.mqttFilter
    ])
  })
).pipe(Command.withDescription("list topics"))

const showTopic = Command.make("show", { name, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const topic = yield* call(options, { path: ["topics", options.name] }, Topic)
    const partitions = yield* call(options, { path: ["topics", options.name, "partitions"] }, TopicPartitionList)
    if (options.json) return yield* json({ ...topic, partitionList: partitions })
    yield* show(false, topic)
    const hasTier = partitions.some(({ localStartOffset }) => localStartOffset !== undefined)
    const rows = partitions.map(({ endOffset, localStartOffset, partition, sizeBytes, startOffset }) => [
      partition,
      startOffset,
      endOffset,
      sizeBytes,
      ...(hasTier ? [localStartOffset ?? startOffset] : [])
    ])
    const titles = ["partition", "start offset", "end offset", "bytes", ...(hasTier ? ["on disk from"] : [])]
    yield* line(`\n${table(titles, rows)}`)
  })
).pipe(Command.withDescription("show a topic and its partitions"))

const wholeNumber = (option: string, value: number, least: number) =>
  value >= least ? Effect.void : Effect.fail(usage(`--${option} ${value}: expected ${least} or more`))

const readTopic = Command.make(
  "read",
  {
    name,
    partition: Options.integer("partition").pipe(
      Options.withDescription("only this partition; default: all in turn"),
      Options.optional
    ),
    from: Options.integer("from").pipe(Options.withDescription("offset to begin at, in each partition"), Options.withDefault(0)),
    count: Options.integer("count").pipe(
      Options.withAlias("C"),
      Options.withDescription("maximum messages per partition"),
      Options.withDefault(100)
    ),
    key: Options.text("key").pipe(
      Options.withDescription("only messages with this key (MQTT: topic); + and # are wildcards"),
      Options.optional
    ),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      yield* wholeNumber("from", options.from, 0)
      yield* wholeNumber("count", options.count, 1)
      const topic = yield* call(options, { path: ["topics", options.name] }, Topic)
      const all = Array.from({ length: topic.partitions }, (_, index) => index)
      const records: Array<{ readonly partition: number } & TopicRecord & ReturnType<typeof payloadOf>> = []
      for (const partition of Option.match(options.partition, { onNone: () => all, onSome: (one) => [one] })) {
        let from = options.from
        let wanted = options.count
        while (wanted > 0) {
          const query = { partition, from, limit: Math.min(wanted, 1000), key: Option.getOrUndefined(options.key) }
          const answer = yield* call(options, { path: ["topics", options.name, "records"], query }, TopicRecords)
          for (const each of answer.records) records.push({ partition, ...each, ...payloadOf(each.payloadBase64) })
          wanted -= answer.records.length
          if (answer.nextOffset >= answer.endOffset || answer.nextOffset <= from) break
          from = answer.nextOffset
        }
      }
      const bare = records.map(({ payloadBase64: _, ...rest }) => rest)
      yield* list(options.json, bare, ["partition", "offset", "time", "key", "payload"], (each) => [
        each.partition,
        each.offset,
        date(each.timestampMs),
        each.key,
        each.encoding === "base64" ? `base64:${each.payload}` : each.payload
      ])
    })
).pipe(Command.withDescription("print a topic's messages"))

const deleteTopic = Command.make("delete", { name, ...adminOptions }, (options) =>
  Effect.zipRight(
    call(options, { method: "DELETE", path: ["topics", options.name] }, Schema.Undefined),
    done(options.json, `Deleted topic ${options.name}.`)
  )
).pipe(Command.withDescription("delete a topic and its data"))

export const topic = Command.make("topic").pipe(
  Command.withDescription("stored topics"),
  Command.withSubcommands([create, listTopics, showTopic, readTopic, exportTopic, alter, deleteTopic])
)

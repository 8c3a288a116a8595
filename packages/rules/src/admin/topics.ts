/**
 * The stored topics that rules and connectors need: created if missing, and where they are first read.
 */
import { randomBytes } from "node:crypto"
import { type AdminError, badRequest, ofMetadata } from "@effectmq/admin/http/AdminRequest"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import * as TopicShards from "@effectmq/admin/topics/TopicShards"
import { storageOfTopic } from "@effectmq/cluster/partitions/storageOfTopic"
import { catchUp } from "@effectmq/metadata/views/catchUp"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { expectationOf, isConflict } from "@effectmq/metadata/core/deciders/expectationOf"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { isInternalTopic } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { StartAt } from "@effectmq/schemas/admin/Rules"
import { connectorSetting } from "@effectmq/schemas/metadata/Connector"
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import type { Rule } from "@effectmq/schemas/metadata/Rule"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { engineProblemOf } from "@effectmq/storage/topics/TopicShard"
import { hasStream } from "@effectmq/metadata/core/placement/withStreams"
import * as Effect from "effect/Effect"
import { awaitsCleanup, cleanupPendingSetting, type SourceLayout } from "../definitions/core/copyMarks.js"

export const createTopic = (tenant: string, name: string, more: Pick<Topic, "mqttFilter" | "settings"> = {}) =>
  Effect.gen(function* () {
    if (isReservedTopic(name)) return yield* Effect.fail(badRequest(`the name ${name} is reserved`))
    const image = (yield* Metadata).image()
    if (topicOf(image, tenant, name) !== undefined) return
    const engine = (yield* ServerSettings).live.current["storage.engine"]
    const storage = yield* Effect.mapError(storageOfTopic(image, yield* ShardEngines, { engine }), ofMetadata)
    yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), tenant, name, ...storage, ...more }).pipe(
      Effect.catchTag("TopicExists", () => Effect.void),
      Effect.mapError(ofMetadata)
    )
  })

export const isConnectors = ({ settings = [] }: Topic): boolean => settings.some(({ key }) => key === connectorSetting)

const settingsWithout = ({ settings = [] }: Topic, name: string) => settings.filter(({ key }) => key !== name)

/** A change is computed again if another request has changed the topic first. */
const attemptsMax = 10

type TopicChange = Pick<
  Extract<MetadataCommand, { readonly _tag: "ConfigureTopic" }>,
  "cleanup" | "mqttFilter" | "partitions" | "settings"
>

/** `changeOf` returns undefined if the topic is as it should be. */
const changeTopic = (tenant: string, name: string, changeOf: (topic: Topic) => TopicChange | undefined) =>
  Effect.gen(function* () {
    for (let attempt = 1; ; attempt++) {
      const topic = yield* existingTopic(tenant, name)
      const change = changeOf(topic)
      if (change === undefined) return
      const command = {
        _tag: "ConfigureTopic",
        ...(yield* stamp),
        tenant,
        name,
        ...change,
        expected: expectationOf(topic)
      } as const
      const outcome = yield* Effect.result((yield* Controller).submit(command))
      if (outcome._tag === "Success") return
      if (!isConflict(outcome.failure) || attempt === attemptsMax) return yield* Effect.fail(ofMetadata(outcome.failure))
      yield* Effect.mapError(catchUp(yield* Metadata), ofMetadata)
    }
  })

/** Creates a connector's own topic, or makes one of that name its own: with its mark, and with no other filter. */
export const createOwnTopic = (tenant: string, name: string, connector: string, mqttFilter?: string) => {
  const mark = { key: connectorSetting, value: connector }
  const claim = (topic: Topic) =>
    isConnectors(topic) && topic.mqttFilter === mqttFilter
      ? undefined
      : { mqttFilter: mqttFilter ?? null, settings: [...settingsWithout(topic, connectorSetting), mark] }
  return Effect.andThen(createTopic(tenant, name, { mqttFilter, settings: [mark] }), changeTopic(tenant, name, claim))
}

/** Gives a copied topic the partitions and the cleanup policy of its source. Returns the reason if its engine cannot have that policy. */
export const adaptCopy = (copy: Topic, source: SourceLayout) =>
  Effect.gen(function* () {
    const { cleanup } = source
    const metadata = yield* Metadata
    const problem = cleanup && engineProblemOf(yield* ShardEngines, copy.engine, { ...copy, cleanup })
    yield* changeTopic(copy.tenant, copy.name, (topic) => {
      const setsCleanup = cleanup !== undefined && awaitsCleanup(topic)
      const partitions = hasStream(metadata.image(), topic) ? topic.partitions : Math.max(topic.partitions, source.partitions)
      if (topic.topicId !== copy.topicId || (!setsCleanup && partitions === topic.partitions)) return undefined
      return {
        partitions,
        ...(setsCleanup && { settings: settingsWithout(topic, cleanupPendingSetting) }),
        ...(setsCleanup && problem === undefined && topic.cleanup === "delete" && { cleanup })
      }
    })
    return problem && `${copy.name} cannot have the cleanup policy of its source: ${problem.message}`
  }).pipe(Effect.mapError(({ message }) => new Error(`${copy.name} cannot be adapted to its source: ${message}`)))

export const existingTopic = (tenant: string, name: string): Effect.Effect<Topic, AdminError, Metadata> =>
  Effect.flatMap(Metadata, (metadata) => {
    const topic = isInternalTopic(name) || isReservedTopic(name) ? undefined : topicOf(metadata.image(), tenant, name)
    return topic === undefined ? Effect.fail(badRequest(`there is no topic ${name} in tenant ${tenant}`)) : Effect.succeed(topic)
  })

const offsetsOf = (topic: Topic, start: StartAt) =>
  Effect.flatMap(TopicShards.partitions(topic), (partitions) =>
    Effect.forEach(partitions, ({ endOffset, partition, startOffset }) => {
      if (typeof start === "string") return Effect.succeed(start === "latest" ? endOffset : startOffset)
      if ("timeMs" in start) return TopicShards.offsetAt(topic, partition, start.timeMs)
      return Effect.succeed(Math.min(Math.max(start.offset, startOffset), endOffset))
    })
  )

type Run = Pick<Rule, "run" | "startOffsets">

/** What was read before goes on where it is, unless `start` is given. */
export const runOf = (
  topics: ReadonlyArray<Topic>,
  start: StartAt | undefined,
  usual: StartAt,
  before: Run | undefined,
  runBytes: number
) =>
  Effect.gen(function* () {
    if (start !== undefined && topics.length === 0) return yield* Effect.fail(badRequest("only a stored topic has a start"))
    const kept = start === undefined ? before : undefined
    const startOffsets: Record<string, ReadonlyArray<number>> = {}
    for (const topic of topics) {
      startOffsets[topic.topicId] = kept?.startOffsets[topic.topicId] ?? (yield* offsetsOf(topic, start ?? usual))
    }
    const run: Run = { run: kept?.run ?? randomBytes(runBytes).toString("hex"), startOffsets }
    return run
  })

/**
 * Stored topics. The topics of streams, mirrors, connectors and dead letters belong to those, so they are neither exported nor removed.
 */
import * as Effect from "effect/Effect"
import { differingFields } from "../../admin/Comparison.js"
import { lossByChange } from "../../admin/topicLoss.js"
import { mirrorMarkSetting } from "../../metadata/ClusterMirror.js"
import { connectorSetting } from "../../metadata/Connector.js"
import { followsDefaultRetention } from "../../metadata/defaultRetention.js"
import { streamSetting, type Topic, type TopicSetting } from "../../metadata/Topic.js"
import { holdsCopies } from "../../ReservedTopics.js"
import { ApplyError } from "../AdminPort.js"
import type { TenantEntry, TopicEntry } from "../ClusterFile.js"
import { differenceText, type Kind, named, planObjects, type TenantScope } from "../Kind.js"

/** The broker writes these settings for its own use. */
const isMark = ({ key }: TopicSetting): boolean => /^(effectmq\.|kafka\.(given|inherited|retention)\.)/.test(key)

const hasSetting = ({ settings = [] }: Topic, name: string): boolean => settings.some(({ key }) => key === name)

/** A mirror's mark outlives its promotion, after which the topic is an ordinary one. */
const storedTopics = Effect.fnUntraced(function* ({ admin, query }: TenantScope) {
  const all = yield* admin("GET /topics", { query })
  const mirrors = all.some((topic) => hasSetting(topic, mirrorMarkSetting)) ? yield* admin("GET /mirrors", { query }) : []
  const mirrored = new Set(mirrors.flatMap(({ state, topics }) => (state === "promoted" ? [] : topics.map(({ name }) => name))))
  const hasOwner = (topic: Topic) =>
    mirrored.has(topic.name) || holdsCopies(topic.name) || hasSetting(topic, streamSetting) || hasSetting(topic, connectorSetting)
  return all.map((topic) => ({ ...topic, hasOwner: hasOwner(topic) }))
})

/** The topics that the jobs and the schema bindings of the file read, or create for their output. */
const topicsInUse = ({ connectors = {}, rules = {}, schemaBindings = [] }: TenantEntry) =>
  new Set([
    ...[...Object.values(connectors), ...Object.values(rules), ...schemaBindings].map((one) => one.deadLetterTopic),
    ...Object.values(connectors).flatMap((one) => [one.topic, one.type === "kafka" ? one.intoTopic : undefined]),
    ...Object.values(rules).flatMap(({ actions }) => actions.map((action) => (action.to === "topic" ? action.topic : undefined)))
  ])

const settingsOf = ({ settings = {} }: TopicEntry): ReadonlyArray<TopicSetting> =>
  Object.entries(settings).map(([key, value]) => ({ key, value: String(value) }))

const recordOf = (settings: ReadonlyArray<TopicSetting>) =>
  settings.length === 0 ? undefined : Object.fromEntries(settings.map(({ key, value }) => [key, value]))

const topicEntryOf = (topic: Topic): TopicEntry => ({
  engine: topic.engine,
  partitions: topic.partitions,
  replicas: topic.replicas,
  cleanup: topic.cleanup,
  durability: topic.durability,
  retentionMs: topic.retentionMs,
  retentionBytes: topic.retentionBytes,
  mqttFilter: topic.mqttFilter,
  settings: recordOf((topic.settings ?? []).filter((setting) => !isMark(setting)))
})

/** How the records are stored stays as it is unless the file says so. A limit, a filter or a setting that the file omits is removed. */
const targetOf = (wanted: TopicEntry, present: Topic): TopicEntry => ({
  engine: wanted.engine ?? present.engine,
  partitions: wanted.partitions ?? present.partitions,
  replicas: wanted.replicas ?? present.replicas,
  cleanup: wanted.cleanup ?? present.cleanup,
  durability: wanted.durability ?? present.durability,
  retentionMs: wanted.retentionMs ?? (followsDefaultRetention(present) ? present.retentionMs : undefined),
  retentionBytes: wanted.retentionBytes,
  mqttFilter: wanted.mqttFilter,
  settings: recordOf(settingsOf(wanted).filter((setting) => !isMark(setting)))
})

export const topicDifference = (wanted: TopicEntry, present: Topic): string | undefined =>
  differenceText(topicEntryOf(present), targetOf(wanted, present))

/** Only the fields that differ are sent, because each has checks and rights of its own. */
const changeOf = (present: Topic, target: TopicEntry) => {
  const differing = new Set(differingFields(topicEntryOf(present), target))
  const ifDiffers = <A>(field: keyof TopicEntry, value: A) => (differing.has(field) ? value : undefined)
  return {
    engine: ifDiffers("engine", target.engine),
    partitions: ifDiffers("partitions", target.partitions),
    replicas: ifDiffers("replicas", target.replicas),
    cleanup: ifDiffers("cleanup", target.cleanup),
    durability: ifDiffers("durability", target.durability),
    retentionMs: ifDiffers("retentionMs", target.retentionMs ?? null),
    retentionBytes: ifDiffers("retentionBytes", target.retentionBytes ?? null),
    mqttFilter: ifDiffers("mqttFilter", target.mqttFilter ?? null),
    settings: ifDiffers("settings", [...(present.settings ?? []).filter(isMark), ...settingsOf(target)])
  }
}

export const topics: Kind = {
  section: "topics",
  export: (scope) =>
    Effect.map(storedTopics(scope), (all) => ({
      topics: Object.fromEntries(all.filter(({ hasOwner }) => !hasOwner).map((topic) => [topic.name, topicEntryOf(topic)]))
    })),
  plan: (scope) => {
    const { admin, entry, query } = scope
    const inUse = topicsInUse(entry)
    const stored = Effect.map(storedTopics(scope), named)
    return planObjects(scope, {
      kind: "topic",
      wanted: Object.entries(entry.topics ?? {}),
      stored,
      create: (name, wanted) => {
        const body = { ...wanted, settings: wanted.settings && settingsOf(wanted) }
        return { run: () => admin("PUT /topics/:name", { params: { name }, query, body }) }
      },
      change: (name, wanted, present) => {
        const details = topicDifference(wanted, present)
        if (details === undefined) return undefined
        if (wanted.partitions !== undefined && wanted.partitions < present.partitions)
          return Effect.fail(
            new ApplyError({ message: `it has ${present.partitions} partitions, and their number can only grow` })
          )
        const body = changeOf(present, targetOf(wanted, present))
        return {
          details,
          loss: lossByChange(present, body),
          run: (consent) => admin("PATCH /topics/:name", { params: { name }, query: { ...query, ...consent }, body })
        }
      },
      remove: (name, present) =>
        present.hasOwner || inUse.has(name)
          ? undefined
          : (consent) => admin("DELETE /topics/:name", { params: { name }, query: { ...query, ...consent } })
    })
  }
}

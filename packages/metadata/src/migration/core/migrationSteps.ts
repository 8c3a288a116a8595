/**
 * Plans the migration of data from below the previous compatibility level. The numbers in the conditions are the levels that brought each change.
 *
 * Invariants
 * - No step deletes anything or widens a right, and the previous release can read the result.
 * - A plan that is made after some of the steps has exactly the remaining ones.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import { clusterMirrors } from "@effectmq/schemas/metadata/ClusterMirror"
import {
  compatibilityLevel,
  compatibilityLevelName,
  migrationNotes,
  previousLevel
} from "@effectmq/schemas/metadata/CompatibilityLevel"
import { type Connector, connectors, ownTopicPrefix } from "@effectmq/schemas/metadata/Connector"
import type { DefinitionWrite } from "@effectmq/schemas/metadata/Definition"
import type { CommandOf } from "@effectmq/schemas/metadata/MetadataCommand"
import { storedSchemas } from "@effectmq/schemas/metadata/Registry"
import { type Rule, rules } from "@effectmq/schemas/metadata/Rule"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { levelOf } from "../../core/cluster/compatibility.js"
import { type Image, nameKey } from "../../core/image/Image.js"
import { activeMirrorOf, mirrorStateOf } from "../../core/image/MirroredTopics.js"
import { changesOfConnector, changesOfRule, type Earlier, passedTombstones } from "./changedOutputs.js"
import { Downstream, readsOnlyTopics } from "./Downstream.js"

type Unstamped<Tag extends "SetConfig" | "ChangeDefinitions"> = Omit<CommandOf<Tag>, "commandId" | "atMs">

export type MigrationStep = Unstamped<"SetConfig"> | Unstamped<"ChangeDefinitions">

interface Note {
  readonly name: string
  readonly text: string
  /** The connector or rule with its pause, which is written together with the note. */
  readonly pause?: DefinitionWrite
}

const namesShownMax = 100

const listOf = (names: ReadonlyArray<string>): string =>
  names.slice(0, namesShownMax).join(", ") + (names.length > namesShownMax ? ` and ${names.length - namesShownMax} more` : "")

const noteOn = (name: string, names: ReadonlyArray<string>, text: string): ReadonlyArray<Note> =>
  names.length === 0 ? [] : [{ name, text: `${text}: ${listOf(names)}.` }]

/** The values are not decoded, so that a connector is written back with all that it had. */
const storedOf = <A>(image: Image, kind: string, tenant: string): ReadonlyArray<{ readonly name: string; readonly value: A }> =>
  Array.from(image.definitions.setOf(kind, tenant).byName.inOrder(), ([name, { value }]) => ({ name, value: JSON.parse(value) }))

const topicsOf = (image: Image, tenant: string): ReadonlyArray<Topic> =>
  Array.from(image.topicsByName.withPrefix(nameKey(tenant, "")), ([, topic]) => topic)

const notesOnJobs = (image: Image, tenant: string, earlier: Earlier): ReadonlyArray<Note> => {
  const ownRules = storedOf<Rule>(image, rules.kind, tenant)
  const ownConnectors = storedOf<Connector>(image, connectors.kind, tenant)
  const downstream = new Downstream()
  for (const { value } of ownRules) downstream.addRule(value)
  for (const { name, value } of ownConnectors) downstream.addConnector(name, value.options)
  for (const topic of topicsOf(image, tenant)) downstream.addTopic(topic)
  const changed = ownRules.flatMap(({ name, value: rule }) =>
    changesOfRule(rule, earlier).map((reason) => ({ name, rule, reason }))
  )
  const changes = Array.from(
    Map.groupBy(changed, ({ reason }) => reason),
    ([reason, named]) => ({
      reason,
      names: named.map(({ name }) => name),
      reached: downstream.connectorsAfter(named.map(({ rule }) => rule))
    })
  )
  const paused = ownConnectors.flatMap(({ name, value }): ReadonlyArray<Note> => {
    const ofRules = changes.filter(({ reached }) => reached.has(name)).map(({ reason }) => `in a rule that feeds it, ${reason}`)
    const reasons = [...changesOfConnector(value.options, earlier), ...ofRules]
    if (reasons.length === 0) return []
    const text = `The connector ${name} is paused, and keeps its position. With this release, ${reasons.join("; ")}.`
    const pause = {
      kind: connectors.kind,
      name,
      value: JSON.stringify({ ...value, options: { ...value.options, isPaused: true } })
    }
    return [{ name: `connector/${name}`, text, pause }]
  })
  const deleting = changed.filter(({ reason, rule }) => reason === passedTombstones && readsOnlyTopics(rule))
  const pausedRules = deleting.map(({ name, reason, rule }) => ({
    name: `rule/${name}`,
    text: `The rule ${name} is paused, and keeps its position. With this release, ${reason}.`,
    pause: { kind: rules.kind, name, value: JSON.stringify({ ...rule, isPaused: true }) }
  }))
  // The other rules keep running, because a paused rule on MQTT filters would miss messages.
  const ofRules = changes.flatMap(({ names, reason }, index) =>
    noteOn(`rules/${index}`, names, `With this release, ${reason}. Check the readers of these rules`)
  )
  const mirrors =
    ownRules.length + ownConnectors.length === 0 ? [] : storedOf<{ isPromoted?: boolean }>(image, clusterMirrors.kind, tenant)
  const ofMirrors = noteOn(
    "mirrors",
    mirrors.filter(({ value }) => value.isPromoted !== true).map(({ name }) => name),
    "A rule or connector that a mirror's source has too now waits until the switch, and a rule that writes only topics of this site runs. Check the jobs behind these mirrors"
  )
  return [...pausedRules, ...paused, ...ofRules, ...ofMirrors]
}

const hasCodec = ({ settings }: Topic): boolean =>
  settings?.some(({ key, value }) => key === "compression.type" && ["gzip", "snappy", "lz4", "zstd"].includes(value)) === true

const isPromotedConnectorTopic = (image: Image, topic: Topic): boolean => {
  const state = topic.name.startsWith(ownTopicPrefix) ? mirrorStateOf(image, topic) : undefined
  return (
    state !== undefined &&
    state.hasOwnFilter !== true &&
    state.isOrdinary === undefined &&
    activeMirrorOf(image, topic) === undefined
  )
}

const notesOnTopics = (image: Image, tenant: string, level: number): ReadonlyArray<Note> => {
  const topics = topicsOf(image, tenant)
  const namesWhere = (isNamed: (topic: Topic) => boolean) => topics.filter(isNamed).map(({ name }) => name)
  return [
    ...noteOn(
      "compression",
      namesWhere(hasCodec),
      "A topic's compression.type now applies to records from all protocols, rules and connectors. The Kafka consumers of these topics need its codec"
    ),
    ...noteOn(
      "connector-topics",
      level < 10 ? namesWhere((topic) => isPromotedConnectorTopic(image, topic)) : [],
      "These promoted copies may hold a connector's messages, so their clients now need an ACL rule"
    )
  ]
}

/** The settings that keep a choice of the earlier level. Each is stored as false, unless the operator has given it a value. */
const keptChoices = (image: Image, level: number) => [
  {
    applies: level < 2,
    key: "amqp.queues.nackCountsAsFailure",
    effect: "basic.nack still does not count towards the delivery limit of a quorum queue"
  },
  {
    applies: level < 3 && image.usersByName.size === 0,
    key: "auth.anonymousManagement",
    effect:
      "anonymous Kafka and RocketMQ clients still cannot change or delete topics and groups (release 0.10.0 ignores it, so add a user before you go back)"
  }
]

const notesOnCluster = (image: Image, level: number): ReadonlyArray<Note> => {
  const hasProcesses = [...image.locationsByNode.values()].some(({ processOf }) => processOf !== undefined)
  const text =
    "With --processes, each process now serves Kafka on a port of its own, which clients must reach. kafka.processPortStep=0 turns that off."
  return level < 2 && hasProcesses ? [{ name: "process-ports", text }] : []
}

const change = (tenant: string, writes: ReadonlyArray<DefinitionWrite>): MigrationStep => ({
  _tag: "ChangeDefinitions",
  tenant,
  writes,
  conditions: [],
  quotas: []
})

/** `configuredKeys` are the settings that the node's own configuration gives. */
export function* migrationSteps(image: Image, configuredKeys: ReadonlySet<string>): Generator<MigrationStep> {
  const level = levelOf(image)
  const isChosen = (key: string) => configuredKeys.has(key) || image.configByKey.has(key)
  const missing = (tenant: string, notes: ReadonlyArray<Note>): ReadonlyArray<MigrationStep> =>
    notes
      .filter(({ name }) => !image.definitions.setOf(migrationNotes.kind, tenant).byName.has(name))
      .map(({ name, pause, text }) => {
        const note = {
          kind: migrationNotes.kind,
          name,
          value: JSON.stringify({ text, paused: pause && { kind: pause.kind, name: pause.name } })
        }
        return change(tenant, pause === undefined ? [note] : [pause, note])
      })

  for (const { applies, effect, key } of keptChoices(image, level)) {
    if (!applies || isChosen(key)) continue
    const text = `The cluster setting ${key} is false, so ${effect}. "effectmq config unset ${key}" gives it the default.`
    yield* missing(defaultTenant, [{ name: `setting/${key}`, text }])
    yield { _tag: "SetConfig", key, value: false }
  }
  yield* missing(defaultTenant, notesOnCluster(image, level))
  const mayWriteTimesAsNumbers = level < 5 || isChosen("connectors.timestampsAsText")
  for (const [tenant] of image.tenantsById.inOrder()) {
    const hasSchemas = image.definitions.setOf(storedSchemas.kind, tenant).byName.size > 0
    yield* missing(tenant, notesOnJobs(image, tenant, { level, mayWriteTimesAsNumbers, hasSchemas }))
    yield* missing(tenant, notesOnTopics(image, tenant, level))
  }
  const value = JSON.stringify({ level: previousLevel })
  yield change(defaultTenant, [{ kind: compatibilityLevel.kind, name: compatibilityLevelName, value }])
}

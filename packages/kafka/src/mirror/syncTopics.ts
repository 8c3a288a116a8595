/**
 * Creates the local topics of a mirror, and gives them the partitions and the configs of their sources.
 *
 * An existing topic is adopted only if a promotion has recorded that it shares a history with the source's. Its owners then check that it
 * has no records beyond that point (`checkAdopted`).
 */
import { choosesTopic } from "@effectmq/schemas/metadata/MirrorPatterns"
import * as Definitions from "@effectmq/metadata/Definitions"
import { activeMirrorOf } from "@effectmq/metadata/core/image/MirroredTopics"
import {
  clusterMirrors,
  type MirrorDifference,
  type MirrorMark,
  mirroredTopics,
  mirrorMarkSetting
} from "@effectmq/schemas/metadata/ClusterMirror"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { hasConnectorMark } from "@effectmq/security/acl/core/connectorTopics"
import { mayCreate } from "../access/rights.js"
import { topicNameProblem } from "../topics/TopicMaker.js"
import { fieldsOf, mqttFilterName, textsOf } from "../configs/topicConfigs.js"
import { naming } from "./comparison/differences.js"
import { isOrdinaryNamesake } from "../admin/mirrorConfigs/connectorMark.js"
import { copiedConfigs, lacksFilters, type SourceConfig, connectorMarkIn, isOrdinaryIn } from "./core/copiedConfigs.js"
import { mayCopyInto } from "./Fetchers.js"
import { inChunks, isCopyable, type MirrorContext, replacementOf } from "./MirrorContext.js"
import { messageOf } from "./MirrorHost.js"
import { type Origin, originConfigName, originOf, parseOrigin } from "../admin/mirrorConfigs/origin.js"
import { StateBudget } from "./StateBudget.js"
import type { SourceMetadata, SourceTopic } from "./source/SourceCluster.js"

export interface Findings {
  readonly problems: ReadonlyArray<string>
  readonly warnings: ReadonlyArray<string>
  readonly differences?: ReadonlyArray<MirrorDifference> | undefined
}

type Configs = ReadonlyArray<SourceConfig>

const topicsPerRequest = 100

/** The right to create a topic includes its configs. A filter exposes the topic's records to its subscribers. */
const checkRights = (context: MirrorContext, name: string, filter?: string): void => {
  const refusal =
    context.refusalTo(`create the topic ${name}`, (permissions) => mayCreate({ permissions }, name, filter || undefined)) ??
    (filter && context.refusalTo(`publish to all of ${filter}`, (permissions) => permissions.publishesAll?.(filter) === true))
  if (refusal) throw new Error(refusal)
}

const markOf = ({ identity }: MirrorContext, source: SourceMetadata, { topicId }: SourceTopic): MirrorMark => ({
  mirror: identity.name,
  mirrorId: identity.id,
  sourceClusterId: source.clusterId,
  sourceTopicId: topicId
})

/** Returns the configs that were left out, and those that differ. */
const createOrConfigure = async (context: MirrorContext, source: SourceMetadata, remote: SourceTopic, configs: Configs) => {
  const { host, identity } = context
  const { current } = host.options
  const { state, topic } = context.copiedTopics().get(remote.name) ?? {}
  const hasOwnFilter = lacksFilters(configs) || undefined
  const isOrdinary = isOrdinaryIn(configs) || state?.isOrdinary
  const missingMark = hasConnectorMark(topic) ? [] : connectorMarkIn(configs)
  if (topic !== undefined && (state?.hasOwnFilter !== hasOwnFilter || state?.isOrdinary !== isOrdinary))
    await context.changeTopics([topic], (copied) => ({ ...copied.state, hasOwnFilter, isOrdinary }))
  const own = topic === undefined ? new Map<string, string>() : textsOf(topic, current)
  const { texts, ...remarks } = copiedConfigs(own, configs, current)
  const isEqual = JSON.stringify([...textsOf(fieldsOf(texts, current), current)]) === JSON.stringify([...own])
  if (!context.isCopying || (topic !== undefined && isEqual && missingMark.length === 0)) return remarks
  checkRights(context, remote.name, texts.get(mqttFilterName))
  if (topic !== undefined) await host.run(host.maker.configure(topic, texts, { mirrorId: identity.id, settings: missingMark }))
  else {
    const settings = [
      { key: mirrorMarkSetting, value: JSON.stringify({ ...markOf(context, source, remote), hasOwnFilter, isOrdinary }) },
      ...missingMark
    ]
    const wish = { partitions: remote.partitions.length, configs: texts, settings }
    await host.run(host.maker.create(identity.tenant, remote.name, wish)).catch((error) => {
      if (error?._tag !== "TopicExists") throw error
    })
  }
  return remarks
}

/** Where both sides have recorded a promotion, the later one reaches further. */
const sharedHistoryOf = (context: MirrorContext, source: SourceMetadata, remote: SourceTopic, topic: Topic, configs: Configs) => {
  const image = context.host.metadata.image()
  const names = (origin: Origin | undefined, clusterId: string | undefined, topicId: string) =>
    origin?.clusterId === clusterId && origin?.topicId === topicId ? origin : undefined
  const told = parseOrigin(configs.find(({ name }) => name === originConfigName)?.value)
  const theirs = names(told, image.cluster?.clusterId, context.topics.uuidOf(topic))
  const ours = names(originOf(image, topic), source.clusterId, remote.topicId)
  if (theirs !== undefined && ours?.endOffsets.some((offset, index) => offset > (theirs.endOffsets[index] ?? 0)) !== true)
    return theirs
  // This cluster has taken the topic over, so a wildcard must not make it read-only again.
  if (ours !== undefined && !context.options.topics.includes(topic.name))
    throw new Error("it was promoted here: exclude it, or name it without a wildcard to follow the source again")
  return ours
}

const adopt = async (context: MirrorContext, source: SourceMetadata, remote: SourceTopic, configs: Configs) => {
  const { host, identity } = context
  const image = host.metadata.image()
  const [topic, mirror] = [context.topics.get(remote.name), context.definitionIn(image)]
  if (topic === undefined || mirror === undefined || !context.isCopying || context.copiedTopics().has(remote.name))
    return undefined
  const other = activeMirrorOf(image, topic)
  if (other !== undefined) throw new Error(`the mirror ${other.name} copies it`)
  const stored = Definitions.get(image, mirroredTopics, identity.tenant, topic.name)
  if (stored?.value.topicId === topic.topicId && stored.revision > mirror.value.createdAtVersion)
    throw new Error("another mirror has promoted it since this one was created: exclude it")
  const shared = sharedHistoryOf(context, source, remote, topic, configs)
  if (shared === undefined) throw new Error("it exists here, and is not a copy of the source's topic: delete it, or exclude it")
  checkRights(context, topic.name)
  // The source's word must not be enough to make a topic of other users read-only.
  const refusal = context.refusalTo(`write the topic ${topic.name}`, (permissions) => mayCopyInto(permissions, topic))
  if (refusal !== undefined) throw new Error(refusal)
  const unchecked = Array.from({ length: topic.partitions }, (_, index) => shared.endOffsets[index] ?? 0)
  const completeAtMs = unchecked.map(() => Math.min(shared.completeAtMs ?? topic.createdAtMs, Math.floor(agreedNowMs())))
  const isOrdinary = isOrdinaryNamesake(image, topic) || undefined
  const state = { topicId: topic.topicId, ...markOf(context, source, remote), isOrdinary, unchecked, completeAtMs }
  const steps = [
    Definitions.put(mirroredTopics, topic.name, state, stored?.revision ?? 0),
    Definitions.unchanged(clusterMirrors, identity.name, mirror.revision)
  ]
  await host.run(Definitions.change(identity.tenant, steps))
  context.log("info", "a mirror has made an existing topic read-only, to follow its source", { topic: topic.name })
  return undefined
}

/** Stores the state of new topics, which a change of their settings would otherwise lose, and removes that of deleted topics. */
const storeStates = async (context: MirrorContext): Promise<void> => {
  const { host, identity, topics } = context
  const storedIdOf = (name: string) =>
    Definitions.get(host.metadata.image(), mirroredTopics, identity.tenant, name)?.value.topicId
  const isStored = ({ name, topicId }: Topic) => storedIdOf(name) === topicId
  const unstored = Array.from(context.copiedTopics().values(), ({ topic }) => topic).filter((topic) => !isStored(topic))
  await context.changeTopics(unstored, ({ state, topic }) => (isStored(topic) ? undefined : state))
  const stale = Definitions.list(host.metadata.image(), mirroredTopics, identity.tenant)
    .filter(({ name, value }) => topics.get(name)?.topicId !== value.topicId)
    .slice(0, topicsPerRequest)
    .map(({ name, revision }) => Definitions.remove(mirroredTopics, name, revision))
  if (stale.length > 0) await host.run(Definitions.change(identity.tenant, stale))
}

/** `withConfigs`: also compare the configs of the topics that exist, which costs the source more. */
export const syncTopics = async (context: MirrorContext, source: SourceMetadata, withConfigs: boolean): Promise<Findings> => {
  const { host, options, topics } = context
  const [problems, warnings]: Array<Array<string>> = [[], []]
  const { sourceClusterId } = context.definitionIn()?.value ?? {}
  if (source.clusterId !== sourceClusterId)
    throw new Error(`the source is now the cluster ${source.clusterId}, and was ${sourceClusterId}`)
  const topicsByDifference = new Map<string, Array<string>>()
  const budget = new StateBudget(host.metadata, topics, host.limits.current)
  const attempt = (name: string, change: () => Promise<unknown>) =>
    change().catch((error) => void problems.push(`topic ${name}: ${messageOf(error)}`))
  const withSourceConfigs = async (
    some: ReadonlyArray<SourceTopic>,
    keys: Array<string> | null,
    use: typeof createOrConfigure | typeof adopt
  ) => {
    for (const chunk of inChunks(some, topicsPerRequest)) {
      const configsByName = await context.source.configs(
        chunk.map(({ name }) => name),
        keys
      )
      const changeOf = async (remote: SourceTopic) => {
        const configs = configsByName.get(remote.name) ?? new Error("the source has not described its configs")
        if (configs instanceof Error) throw configs
        if (!context.copiedTopics().has(remote.name))
          budget.reserve(remote.name, remote.partitions.length, topics.get(remote.name)?.partitions)
        const { differences = [], leftOut = [] } = (await use(context, source, remote, configs)) ?? {}
        for (const text of differences)
          if (topicsByDifference.get(text)?.push(remote.name) === undefined) topicsByDifference.set(text, [remote.name])
        if (leftOut.length > 0) warnings.push(`topic ${remote.name}: these configs were not copied: ${leftOut.join(", ")}`)
      }
      await Promise.all(chunk.map((remote) => attempt(remote.name, () => changeOf(remote))))
    }
  }

  const [configured, existing]: Array<Array<SourceTopic>> = [[], []]
  for (const remote of source.topicsByName.values()) {
    const { name } = remote
    const local = context.copiedTopics().get(name)
    if (local === undefined) {
      if (!choosesTopic(options, name)) continue
      if (topicNameProblem(name) !== undefined) problems.push(`topic ${name}: ${topicNameProblem(name)}`)
      else (topics.get(name) === undefined ? configured : existing).push(remote)
    } else if (isCopyable(local.state) && replacementOf(local, source) === undefined && context.isCopying) {
      if (withConfigs) configured.push(remote)
      if (remote.partitions.length <= local.topic.partitions) continue
      await attempt(name, async () => {
        checkRights(context, name)
        budget.reserve(name, remote.partitions.length)
        await host.run(
          host.maker.addPartitions(local.topic, remote.partitions.length, undefined, { mirrorId: context.identity.id })
        )
      })
    }
  }
  await withSourceConfigs(configured, null, createOrConfigure)
  await withSourceConfigs(existing, [originConfigName], adopt)
  await storeStates(context)
  for (const name of options.topics) {
    if (!name.includes("*") && !source.topicsByName.has(name)) warnings.push(`topic ${name}: the source does not show it`)
  }
  return {
    problems,
    warnings,
    differences: [...topicsByDifference].flatMap(([text, names]) => naming("configs", text, names.sort()))
  }
}

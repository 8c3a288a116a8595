/**
 * A job that is defined at two sites runs at the one that takes the writes. At the other, it waits until the mirror of its topic has ended.
 *
 * It then sends the rest of the copied records under the names that the source's job uses in the target, and later records under its own.
 * A target that stores positions therefore gets each copied record once, even if the source still runs or comes back.
 * An uncopied output that a rule writes again is a new record here, so the target can get it from both sites.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { activeMirrorOf, mirrorStateOf } from "@effectmq/metadata/core/image/MirroredTopics"
import { clusterMirrors, mirroredTopics } from "@effectmq/schemas/metadata/ClusterMirror"
import { choosesTopic } from "@effectmq/schemas/metadata/MirrorPatterns"
import type { RuleAction } from "@effectmq/schemas/metadata/Rule"
import { type JobPosition, type SourceJob, sourceJobName, sourceJobs } from "@effectmq/schemas/metadata/SourceJob"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { JobSettings } from "./Job.js"
import { digestOf } from "../definitions/jobIdentity.js"

type Identity = Pick<JobSettings, "actions" | "deadLetterTopic" | "revision" | "sharedId">

/** Where the source's job was in a partition, whose copied records end at `until`. */
export interface Handover extends JobPosition {
  /** Identifies the mirror. */
  readonly id: number
  readonly until: number
  /** The version of the metadata that recorded that end. */
  readonly version: number
}

/**
 * Whether a rule that reads the mirrored topic writes only topics that no mirror copies. The source's outputs never reach those topics,
 * so the rule neither waits nor takes over. The source must have said that none of its jobs reads those topics. Otherwise the same job here
 * would send each output to its target a second time.
 */
export const writesOnlyOwnTopics = (image: Image, input: Topic, job: Identity): boolean => {
  const { actions = [], deadLetterTopic, sharedId = "" } = job
  if (actions.length === 0) return false
  const { tenant } = input
  const mirrorId = mirrorStateOf(image, input)?.mirrorId ?? ""
  const hasUnreadOutputs = (topic: string) =>
    Definitions.get(image, sourceJobs, tenant, sourceJobName(mirrorId, topic, sharedId))?.value.hasUnreadOutputs === true
  // A rule on MQTT filters is reported without a topic.
  if (!hasUnreadOutputs(input.name) && !hasUnreadOutputs("")) return false
  const isCopied = (name: string) => {
    const topic = topicOf(image, tenant, name)
    if (topic !== undefined && mirrorStateOf(image, topic) !== undefined) return true
    return Definitions.list(image, clusterMirrors, tenant).some(({ value }) => choosesTopic(value.options, name))
  }
  // A rule that is defined only after the switch creates its topic then, and takes over like any other job.
  const ended =
    activeMirrorOf(image, input) === undefined ? Definitions.get(image, mirroredTopics, tenant, input.name) : undefined
  const isOwn = (action: RuleAction) => {
    const output = action.to === "topic" ? topicOf(image, tenant, action.topic) : undefined
    return output !== undefined && (ended === undefined || output.topicId < ended.revision) && !isCopied(output.name)
  }
  return actions.every(isOwn) && (deadLetterTopic === undefined || !isCopied(deadLetterTopic))
}

/** A topic with records that its source lacks has nothing to do with the source's positions. */
export const sourceJobOf = (image: Image, topic: Topic, job: Identity): SourceJob | undefined => {
  const { sharedId } = job
  if (sharedId === undefined) return undefined
  const state = mirrorStateOf(image, topic)
  if (state === undefined || (state.divergent ?? []).length > 0) return undefined
  const found = Definitions.get(image, sourceJobs, topic.tenant, sourceJobName(state.mirrorId, topic.name, sharedId))?.value
  return found?.sourceTopicId === state.sourceTopicId && !writesOnlyOwnTopics(image, topic, job) ? found : undefined
}

/** Whether the topic's mirror has yet to ask its source about a job that is new, or whose topic is. */
const isUnasked = (image: Image, topic: Topic, job: Identity): boolean => {
  const mirror = activeMirrorOf(image, topic)
  if (mirror === undefined || mirrorStateOf(image, topic)?.hasOwnFilter === true) return false
  if ((mirror.value.jobsAskedAtVersion ?? 0) >= Math.max(job.revision ?? 0, topic.topicId)) return false
  return !writesOnlyOwnTopics(image, topic, job)
}

/** The name of the mirror that keeps the job from reading the topic now. */
export const awaitedMirrorOf = (image: Image, topic: Topic, job: Identity): string | undefined => {
  const mirror = activeMirrorOf(image, topic)
  return mirror && (sourceJobOf(image, topic, job) !== undefined || isUnasked(image, topic, job)) ? mirror.name : undefined
}

/** The mirrors that make this cluster a second site. A cluster that copies only some topics has clients of its own. */
export const siteMirrorsOf = (image: Image, tenant: string) =>
  Definitions.list(image, clusterMirrors, tenant).filter(
    ({ value }) => value.isPromoted !== true && value.jobsAskedAtVersion !== undefined && value.holdsInboundJobs === true
  )

/** Whether the source of the mirror has this job, which is one without positions of its own. */
export const runsAtSource = (image: Image, tenant: string, mirrorId: string, jobId = ""): boolean =>
  Definitions.get(image, sourceJobs, tenant, sourceJobName(mirrorId, "", jobId)) !== undefined

/** The name of the mirror that keeps a connector from reading another system now. `into` is the stored topic that it writes. */
export const inboundAwaitedMirrorOf = (
  image: Image,
  tenant: string,
  { inboundId, revision = 0 }: Pick<JobSettings, "inboundId" | "revision">,
  into: string | undefined
): string | undefined => {
  if (inboundId === undefined) return undefined
  if (into !== undefined) {
    const topic = topicOf(image, tenant, into)
    return topic && awaitedMirrorOf(image, topic, { sharedId: inboundId, revision })
  }
  return siteMirrorsOf(image, tenant).find(
    ({ value: { id, jobsAskedAtVersion = 0 } }) => runsAtSource(image, tenant, id, inboundId) || jobsAskedAtVersion < revision
  )?.name
}

const handoverIdOf = (mirrorId: string): number => Number.parseInt(digestOf(mirrorId).slice(0, 12), 16)

/** The positions in a remote Kafka topic up to which the source's connector had filled the local topic, if it had such a connector. */
export const inboundHandoverOf = (image: Image, topic: Topic, inboundId: string | undefined) => {
  const positions = sourceJobOf(image, topic, { sharedId: inboundId })?.positions
  const state = mirrorStateOf(image, topic)
  if (state?.seals === undefined || state.unchecked !== undefined) return undefined
  return { id: handoverIdOf(state.mirrorId), positions }
}

export type InboundHandover = NonNullable<ReturnType<typeof inboundHandoverOf>>

export const handoverOf = (image: Image, topic: Topic, partition: number, job: Identity): Handover | undefined => {
  const position = sourceJobOf(image, topic, job)?.positions.at(partition)
  const state = position && Definitions.get(image, mirroredTopics, topic.tenant, topic.name)
  const until = state?.value.seals?.[partition]?.endOffset
  if (position === undefined || state === undefined || until === undefined || state.value.unchecked !== undefined)
    return undefined
  return { ...position, id: handoverIdOf(state.value.mirrorId), until, version: state.revision }
}

/** For a rule that reads MQTT filters: whether a record of a bound topic was copied from a site that has the same rule. */
export const isHandledAtSource = (
  image: Image,
  tenant: string,
  record: { readonly topic: string; readonly partition: number; readonly offset: number },
  job: Identity
): boolean | "unknown" => {
  if (Definitions.count(image, sourceJobs, tenant) + Definitions.count(image, clusterMirrors, tenant) === 0) return false
  const topic = topicOf(image, tenant, record.topic)
  const state = topic && mirrorStateOf(image, topic)
  if (topic === undefined || state === undefined) return false
  if (!runsAtSource(image, tenant, state.mirrorId, job.sharedId)) return isUnasked(image, topic, job) && "unknown"
  if (writesOnlyOwnTopics(image, topic, job)) return false
  return activeMirrorOf(image, topic) !== undefined || record.offset < (state.seals?.[record.partition]?.endOffset ?? 0)
}

export const haveMirrorsChanged = (before: Image, after: Image): boolean =>
  [clusterMirrors, mirroredTopics, sourceJobs].some(
    ({ kind }) => before.definitions.ofKind(kind) !== after.definitions.ofKind(kind)
  )

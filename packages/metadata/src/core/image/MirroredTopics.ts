/**
 * Finds the cluster mirror that copies a topic.
 *
 * Invariant: a topic is read-only from its creation or adoption by a mirror until that mirror is promoted or removed. So all topics of a
 * mirror become writable in one change of the metadata.
 */
import {
  type ClusterMirror,
  clusterMirrors,
  MirrorMark,
  type MirroredTopic,
  mirroredTopics,
  mirrorMarkSetting
} from "@effectmq/schemas/metadata/ClusterMirror"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import type { Image } from "./Image.js"
import * as Definitions from "./definitionReads.js"

/** The state of a topic that a mirror copies, or has copied last. */
export const mirrorStateOf = (image: Image, { name, settings, tenant, topicId }: Topic): MirroredTopic | undefined => {
  const stored = Definitions.get(image, mirroredTopics, tenant, name)?.value
  if (stored?.topicId === topicId) return stored
  const text = settings?.find(({ key }) => key === mirrorMarkSetting)?.value
  const mark =
    text === undefined ? undefined : Option.getOrUndefined(Schema.decodeOption(Schema.fromJsonString(MirrorMark))(text))
  return mark && { topicId, ...mark }
}

/** The mirror that keeps the topic read-only, if there is one. */
export const activeMirrorOf = (image: Image, topic: Topic): Definitions.Defined<ClusterMirror> | undefined => {
  const state = Definitions.count(image, clusterMirrors, topic.tenant) === 0 ? undefined : mirrorStateOf(image, topic)
  const mirror = state && Definitions.get(image, clusterMirrors, topic.tenant, state.mirror)
  return mirror?.value.id === state?.mirrorId && mirror?.value.isPromoted !== true ? mirror : undefined
}

/** Why writes to the topic are refused, or undefined if it is writable. */
export const readOnlyReasonOf = (image: Image, topic: Topic): string | undefined => {
  const mirror = activeMirrorOf(image, topic)
  return mirror && `the topic ${topic.name} is read-only until the mirror ${mirror.name} is promoted`
}

/** Names the history of the source that a partition follows now. A restore of the source or another mirror changes it, and a switch ends it. */
export const copiedHistoryOf = (image: Image, topic: Topic, partition: number): string | undefined => {
  const state = activeMirrorOf(image, topic) && mirrorStateOf(image, topic)
  return state && `${state.mirrorId.slice(-8)}${(state.sourceHistories?.[partition] ?? 0).toString(36)}`
}

/**
 * The origin of a promoted topic: the topic that it was copied from, and the offsets up to which the two are equal. A mirror in the other
 * direction reads it with DescribeConfigs, which shows it only if it is asked for by name.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import { activeMirrorOf, mirrorStateOf } from "@effectmq/metadata/core/image/MirroredTopics"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { configType } from "../../configs/ConfigDefinition.js"
import { type ShownConfig, source } from "../../configs/describeConfigs.js"

export const originConfigName = "effectmq.mirror.origin"

const Origin = Schema.Struct({
  clusterId: Schema.String,
  topicId: Schema.String,
  endOffsets: Schema.Array(Schema.Int.check(Schema.isGreaterThanOrEqualTo(0))),
  /** Both sides have received all their later records after this time. */
  completeAtMs: Schema.optional(Schema.Int)
})
export type Origin = typeof Origin.Type

export const parseOrigin = (text: string | null | undefined): Origin | undefined =>
  Option.getOrUndefined(Schema.decodeUnknownOption(Schema.fromJsonString(Origin))(text))

/** A topic that was stopped or never checked has none, because its records may not be the source's. */
export const originOf = (image: Image, topic: Topic): Origin | undefined => {
  const state = mirrorStateOf(image, topic)
  if (state?.seals === undefined) return undefined
  if (state.stopped !== undefined || state.undecidedAt !== undefined || state.unchecked !== undefined) return undefined
  if (activeMirrorOf(image, topic) !== undefined) return undefined
  return {
    clusterId: state.sourceClusterId,
    topicId: state.sourceTopicId,
    endOffsets: state.seals.map((seal) => seal?.endOffset ?? 0),
    completeAtMs: Math.min(...state.seals.map((_, index) => state.completeAtMs?.[index] ?? topic.createdAtMs))
  }
}

export const showOrigin = (image: Image, topic: Topic): ReadonlyArray<ShownConfig> => {
  const origin = originOf(image, topic)
  if (origin === undefined) return []
  return [
    {
      name: originConfigName,
      value: JSON.stringify(origin),
      readOnly: true,
      configSource: source.topic,
      isSensitive: false,
      configType: configType.string,
      documentation: "The topic that a mirror has copied this topic from, and the offsets at which it was promoted."
    }
  ]
}

/**
 * The topic in which a job stores its dead letters. A job that names none has a topic of its own, which only an ACL rule opens to clients.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { activeMirrorOf } from "@effectmq/metadata/core/image/MirroredTopics"
import * as Definitions from "@effectmq/metadata/Definitions"
import { clusterMirrors } from "@effectmq/schemas/metadata/ClusterMirror"
import { choosesTopic } from "@effectmq/schemas/metadata/MirrorPatterns"
import { localDeadLetterTopicOf, ruleDeadLetterTopicOf } from "@effectmq/schemas/metadata/Rule"

export interface DeadLetterTopic {
  readonly name: string
  /** The job needs no right to it. */
  readonly isOwn: boolean
}

/** Whether a mirror keeps the topic read-only, or would copy it as soon as its source has it. */
const belongsToMirror = (image: Image, tenant: string, name: string): boolean => {
  const topic = topicOf(image, tenant, name)
  if (topic !== undefined) return activeMirrorOf(image, topic) !== undefined
  const mirrors = Definitions.list(image, clusterMirrors, tenant)
  return mirrors.some(({ value }) => value.isPromoted !== true && choosesTopic(value.options, name))
}

/** A rule can run at two sites at once. At the site that follows the other, it must not depend on a topic that it cannot write. */
export const ownDeadLettersOfRule = (image: Image, tenant: string, rule: string): DeadLetterTopic => {
  const usual = ruleDeadLetterTopicOf(rule)
  return { name: belongsToMirror(image, tenant, usual) ? localDeadLetterTopicOf(rule) : usual, isOwn: true }
}

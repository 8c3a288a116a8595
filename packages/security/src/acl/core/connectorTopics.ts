/**
 * The topics that belong to connectors: `connector.<name>` and `connector.<name>.dead`. The own dead-letter topics of SQL rules count too.
 * Users may have other topics with such names.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { topicsWhere } from "@effectmq/metadata/core/image/topicSummaries"
import { activeMirrorOf, mirrorStateOf } from "@effectmq/metadata/core/image/MirroredTopics"
import { connectorSetting, connectors, ownTopicPrefix } from "@effectmq/schemas/metadata/Connector"
import { ruleOfDeadLetterTopic, rules } from "@effectmq/schemas/metadata/Rule"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { holdsCopies } from "@effectmq/schemas/ReservedTopics"

export const mayBeConnectorTopic = (name: string): boolean =>
  name.startsWith(ownTopicPrefix) || holdsCopies(name) || ruleOfDeadLetterTopic(name) !== undefined

/** Whether the topic was created for a connector, or for the dead letters of a rule. */
export const hasConnectorMark = (topic: Topic | undefined): boolean =>
  topic?.settings?.some(({ key }) => key === connectorSetting) === true

const markedTopics = topicsWhere(hasConnectorMark)

const hasMarkedTopic = (image: Image, tenant: string): boolean => markedTopics(image).some((topic) => topic.tenant === tenant)

/**
 * Releases before 0.9.0 neither show nor copy the mark. So a copy from EffectMQ is `suspect` until its source has said that it is ordinary.
 * A copy that such a release has `promoted` has no source to ask, so it always counts as a connector's.
 */
export const unmarkedCopyStateOf = (image: Image, topic: Topic): "suspect" | "promoted" | undefined => {
  const state = mirrorStateOf(image, topic)
  if (state === undefined || state.hasOwnFilter === true || state.isOrdinary === true) return undefined
  return state.isOrdinary === false || activeMirrorOf(image, topic) !== undefined ? "suspect" : "promoted"
}

/** Also before the topic is created, and after its connector is deleted. While there is one, so is a topic that may hold its copies. */
export const isConnectorTopic = (image: Image, tenant: string, name: string): boolean => {
  if (!mayBeConnectorTopic(name)) return false
  const { byName } = image.definitions.setOf(connectors.kind, tenant)
  if (holdsCopies(name)) return byName.size > 0 || hasMarkedTopic(image, tenant)
  const topic = topicOf(image, tenant, name)
  const rule = ruleOfDeadLetterTopic(name)
  if (rule !== undefined)
    return topic === undefined ? image.definitions.setOf(rules.kind, tenant).byName.has(rule) : hasConnectorMark(topic)
  return (
    byName.has(name.slice(ownTopicPrefix.length).replace(/\.dead$/, "")) ||
    hasConnectorMark(topic) ||
    (topic !== undefined && unmarkedCopyStateOf(image, topic) !== undefined)
  )
}

/**
 * The topics that belong to connectors: `connector.<name>` and `connector.<name>.dead`. Users may have other topics with such names.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/Image"
import { connectorSetting, connectors, ownTopicPrefix } from "@effectmq/schemas/metadata/Connector"
import { holdsCopies } from "@effectmq/schemas/ReservedTopics"

export const mayBeConnectorTopic = (name: string): boolean => name.startsWith(ownTopicPrefix) || holdsCopies(name)

/** Also before the topic is created, and after its connector is deleted. While there are connectors, so is a topic that may hold copies of theirs. */
export const isConnectorTopic = (image: Image, tenant: string, name: string): boolean => {
  if (!mayBeConnectorTopic(name)) return false
  const { byName } = image.definitions.setOf(connectors.kind, tenant)
  if (holdsCopies(name)) return byName.size > 0
  return (
    byName.has(name.slice(ownTopicPrefix.length).replace(/\.dead$/, "")) ||
    topicOf(image, tenant, name)?.settings?.some(({ key }) => key === connectorSetting) === true
  )
}

/**
 * The topics that belong to connectors: `connector.<name>` and `connector.<name>.dead`. Users may have other topics with such names.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/Image"
import { connectorSetting, connectors, ownTopicPrefix } from "@effectmq/schemas/metadata/Connector"

export const mayBeConnectorTopic = (name: string): boolean => name.startsWith(ownTopicPrefix)

/** Also before the topic is created, and after its connector is deleted. */
export const isConnectorTopic = (image: Image, tenant: string, name: string): boolean =>
  mayBeConnectorTopic(name) &&
  (image.definitions.setOf(connectors.kind, tenant).byName.has(name.slice(ownTopicPrefix.length).replace(/\.dead$/, "")) ||
    topicOf(image, tenant, name)?.settings?.some(({ key }) => key === connectorSetting) === true)

/**
 * The mark of a connector's own topic keeps ordinary clients out. DescribeConfigs shows it, so that a mirror's copy is closed to them too.
 * Its value is empty for an ordinary topic that only has such a name.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import { connectorSetting, ownTopicPrefix } from "@effectmq/schemas/metadata/Connector"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { isConnectorTopic, unmarkedCopyStateOf } from "@effectmq/security/acl/core/connectorTopics"
import { configType, settingOf } from "../../configs/ConfigDefinition.js"
import { type ShownConfig, source } from "../../configs/describeConfigs.js"

export const isOrdinaryNamesake = (image: Image, topic: Topic): boolean =>
  topic.name.startsWith(ownTopicPrefix) &&
  !isConnectorTopic(image, topic.tenant, topic.name) &&
  unmarkedCopyStateOf(image, topic) === undefined

export const showConnectorMark = (image: Image, topic: Topic): ReadonlyArray<ShownConfig> => {
  const value = settingOf(topic, connectorSetting) ?? (isOrdinaryNamesake(image, topic) ? "" : undefined)
  const fixed = { readOnly: true, configSource: source.default, isSensitive: false, configType: configType.string }
  return value === undefined
    ? []
    : [{ name: connectorSetting, value, ...fixed, documentation: "The connector that owns this topic." }]
}

/**
 * Refuses to change what a mirrored topic takes from its source. The mirror would undo such a change within seconds, but the records that
 * a shorter retention had removed meanwhile would stay removed. Every protocol and API changes topics through this one command.
 */
import { InvalidField } from "@effectmq/schemas/metadata/MetadataError"
import { isFollowedConfig } from "@effectmq/schemas/metadata/ClusterMirror"
import type { Topic, TopicConfig } from "@effectmq/schemas/metadata/Topic"
import type { Image } from "../image/Image.js"
import { activeMirrorOf, mirrorStateOf } from "../image/MirroredTopics.js"

const followedOf = (config: TopicConfig, hasOwnFilter: boolean) =>
  new Map<string, string | number | undefined>([
    ...(config.settings ?? []).filter(({ key }) => isFollowedConfig(key)).map(({ key, value }) => [key, value] as const),
    ["partitions", config.partitions],
    ["cleanup.policy", config.cleanup],
    ["retention.ms", config.retentionMs],
    ["retention.bytes", config.retentionBytes],
    ["effectmq.mqtt.filter", hasOwnFilter ? undefined : config.mqttFilter]
  ])

/** A stopped topic never follows its source again, so its operator may change it, for example to keep its records for longer. */
export const checkMirroredTopic = (image: Image, topic: Topic, changed: TopicConfig, mirrorId: string | undefined) => {
  const mirror = activeMirrorOf(image, topic)
  if (mirror === undefined || mirror.value.id === mirrorId) return undefined
  const { hasOwnFilter = false, stopped } = mirrorStateOf(image, topic) ?? {}
  const [before, after] = [followedOf(topic, hasOwnFilter), followedOf(changed, hasOwnFilter)]
  const name = [...before.keys(), ...after.keys()].find((key) => before.get(key) !== after.get(key))
  if (name === undefined || stopped !== undefined) return undefined
  const reason = `the topic ${topic.name} takes this from its source until the mirror ${mirror.name} is promoted, so change it there`
  return new InvalidField({ field: "change", value: name, reason })
}

/**
 * Adds a `DeletedTopic` record to each deletion of a topic that has data in an object store.
 *
 * The absence of a topic from the metadata does not prove that it was deleted. A restored cluster lacks the topics that were created after
 * its backup, and must be able to open them again. So only these records allow a node to remove another node's leftovers.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import { type DeletedTopic, deletedTopics } from "@effectmq/schemas/metadata/DeletedTopic"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { type ConfiguredLimits, limitInForce } from "../ConfiguredLimits.js"
import { type Image, topicOf } from "../image/Image.js"

const objectEngines = ["s3", "hdfs"]

/** A deletion is never refused for lack of room. Beyond the limit, only the owners of the partitions remove them. */
export const recordDeletedTopics = (
  image: Image,
  events: ReadonlyArray<MetadataEvent>,
  configured?: ConfiguredLimits
): ReadonlyArray<MetadataEvent> => {
  const { kind } = deletedTopics
  const records: Array<MetadataEvent> = []
  for (const event of events) {
    const topic = event._tag === "TopicDeleted" ? topicOf(image, event.tenant, event.name) : undefined
    if (topic === undefined) continue
    const { createdAtMs, engine, formerEngines = [], name, tenant, topicId } = topic
    const engines = objectEngines.filter((one) => one === engine || formerEngines.includes(one))
    if (engines.length === 0) continue
    const countMax = limitInForce("deletedTopicsMax", configured)
    if (image.definitions.setOf(kind, defaultTenant).byName.size + records.length >= countMax) break
    const value = JSON.stringify({ tenant, name, createdAtMs, engines } satisfies DeletedTopic)
    records.push({ _tag: "DefinitionPut", tenant: defaultTenant, kind, name: `${topicId}`, revision: image.version + 1, value })
  }
  return records.length === 0 ? events : [...events, ...records]
}

/**
 * A shard group's history is the line of metadata under which its shards are written. A restore begins a new one, and records how far the
 * old one is included. So a topic that is missing after a restore is known either as deleted, or as newer than the restored metadata.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { groupReductions, restoredHistories, rewinds } from "@effectmq/schemas/metadata/RestoredHistories"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { recordsOf } from "./admission.js"
import { groupOf, groupsOf } from "../placement/Groups.js"
import type { Image } from "../image/Image.js"

/** Changes when the metadata are restored or begun anew. A topic that is missing after such a change was not necessarily deleted. */
export const historyOf = (image: Image, groupId: number): string =>
  `${image.cluster?.clusterId}/${groupOf(image, groupId)?.history ?? ""}`

/** For metadata that are being restored: the events that record their histories so far. */
export const recordHistories = (image: Image): ReadonlyArray<MetadataEvent> => {
  const { version } = image
  const first = recordsOf(image, restoredHistories).size + 1
  return [...new Set(groupsOf(image).map(({ groupId }) => historyOf(image, groupId)))].map((history, at) => ({
    _tag: "DefinitionPut",
    tenant: defaultTenant,
    kind: restoredHistories.kind,
    name: String(first + at),
    revision: version,
    value: JSON.stringify({ history, version })
  }))
}

/** Whether the metadata were restored from that history, at `version` or later. */
export const includesHistory = (image: Image, history: string, version: number): boolean =>
  [...recordsOf(image, restoredHistories).values()].some((one) => one.history === history && version <= one.version)

const rewindsKey = 1

/** For metadata that are being restored or recovered: the event after which every existing partition forks. */
export const recordRewind = (image: Image): MetadataEvent => {
  const { version } = image
  const count = 1 + (recordsOf(image, rewinds).get(rewindsKey)?.count ?? 0)
  const value = JSON.stringify({ count, version })
  return { _tag: "DefinitionPut", tenant: defaultTenant, kind: rewinds.kind, name: `${rewindsKey}`, revision: version, value }
}

/** A number that changes with each restore or recovery that the topic goes through. It is 0 before the first. */
export const rewindsOf = (image: Image, { topicId }: Pick<Topic, "topicId">): number => {
  if (image.definitions.setOf(rewinds.kind, defaultTenant).byName.size === 0) return 0
  const all = recordsOf(image, rewinds).get(rewindsKey)
  return all !== undefined && topicId <= all.version ? all.count : 0
}

/** For a group that the removal of a node reduces: the event after which its partitions fork. Each of two replicas has every acknowledged write. */
export const recordReduction = (image: Image, { groupId, replicas }: ShardGroup): ReadonlyArray<MetadataEvent> => {
  const mayHaveLost = replicas.length > 0 && (groupOf(image, groupId)?.replicas.length ?? 0) > 2
  if (!mayHaveLost) return []
  const { version } = image
  const value = JSON.stringify({ version })
  return [
    { _tag: "DefinitionPut", tenant: defaultTenant, kind: groupReductions.kind, name: `${groupId}`, revision: version + 1, value }
  ]
}

/** A number that changes with each such reduction of the group since the topic was created. It is 0 before the first. */
export const reductionOf = (image: Image, groupId: number | undefined, { topicId }: Pick<Topic, "topicId">): number => {
  const record = image.definitions.setOf(groupReductions.kind, defaultTenant).byName.get(`${groupId}`)
  const version: number = record === undefined ? 0 : JSON.parse(record.value).version
  return topicId <= version ? version : 0
}

/**
 * The events that rebuild an image: its snapshot. Equal images give equal events in equal order.
 */
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { Image } from "./Image.js"
import type { RecentCommand } from "./RecentCommands.js"
import type { Table } from "./Table.js"

function* remembered(commands: Table<RecentCommand>): Generator<MetadataEvent> {
  for (const [commandId, { command, reply }] of commands.inOrder()) yield { _tag: "CommandApplied", commandId, command, reply }
}

export function* imageEvents(image: Image): Generator<MetadataEvent> {
  if (image.cluster !== undefined) yield { _tag: "ClusterCreated", ...image.cluster }
  for (const { fencedAtMs, ...node } of image.nodesById.values()) {
    yield { _tag: "NodeRegistered", ...node }
    if (fencedAtMs !== undefined) yield { _tag: "NodeFenced", nodeId: node.nodeId, fencedAtMs }
  }
  for (const location of image.locationsByNode.values()) yield { _tag: "NodeLocated", ...location }
  for (const group of image.groupsById.values()) yield { _tag: "GroupPut", ...group }
  for (const { aclDefault, ...tenant } of image.tenantsById.values()) {
    yield { _tag: "TenantCreated", ...tenant }
    if (aclDefault !== undefined) yield { _tag: "AclDefaultSet", tenant: tenant.tenant, effect: aclDefault }
  }
  for (const topic of image.topicsByName.values()) yield { _tag: "TopicCreated", ...topic }
  for (const user of image.usersByName.values()) yield { _tag: "UserPut", ...user }
  for (const rules of image.aclRulesByTenant.values()) for (const rule of rules) yield { _tag: "AclPut", ...rule }
  for (const ban of image.bansByKey.values()) yield { _tag: "BanPut", ...ban }
  for (const [key, definition] of image.amqpByKey) yield { _tag: "AmqpPut", tenant: key.slice(0, key.indexOf("/")), definition }
  for (const configs of image.configsByKey.values()) yield { _tag: "ConfigsPut", ...configs }
  for (const definition of image.definitions.inOrder()) yield { _tag: "DefinitionPut", ...definition }
  for (const [key, value] of image.configByKey.inOrder()) yield { _tag: "ConfigSet", key, value }
  // The older generation is full whenever it is not empty, so that remembering the newer one makes it the older again.
  yield* remembered(image.recentCommands.older)
  yield* remembered(image.recentCommands.newer)
}

export const imageToEvents = (image: Image): ReadonlyArray<MetadataEvent> => Array.from(imageEvents(image))

/**
 * The events that rebuild an image: its snapshot. Equal images give equal events in equal order.
 */
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { Image } from "./Image.js"
import type { RecentCommand } from "./RecentCommands.js"
import type { Table } from "./Table.js"

function* values<V>(table: Table<V>): Generator<V> {
  for (const [, value] of table.inOrder()) yield value
}

function* remembered(commands: Table<RecentCommand>): Generator<MetadataEvent> {
  for (const [commandId, { command, reply }] of commands.inOrder()) yield { _tag: "CommandApplied", commandId, command, reply }
}

function* inSteps<V>(table: Table<V>, eventOf: (value: V, key: string) => MetadataEvent): Generator<MetadataEvent | undefined> {
  for (const entry of table.inOrderInSteps()) yield entry && eventOf(entry[1], entry[0])
}

/** One event after another. While it sorts a large table, it yields undefined where the caller may pause. */
export function* imageEventsInSteps(image: Image): Generator<MetadataEvent | undefined> {
  if (image.cluster !== undefined) yield { _tag: "ClusterCreated", ...image.cluster }
  for (const { fencedAtMs, ...node } of values(image.nodesById)) {
    yield { _tag: "NodeRegistered", ...node }
    if (fencedAtMs !== undefined) yield { _tag: "NodeFenced", nodeId: node.nodeId, fencedAtMs }
  }
  for (const location of values(image.locationsByNode)) yield { _tag: "NodeLocated", ...location }
  for (const group of values(image.groupsById)) yield { _tag: "GroupPut", ...group }
  for (const { aclDefault, ...tenant } of values(image.tenantsById)) {
    yield { _tag: "TenantCreated", ...tenant }
    if (aclDefault !== undefined) yield { _tag: "AclDefaultSet", tenant: tenant.tenant, effect: aclDefault }
  }
  yield* inSteps(image.topicsByName, (topic) => ({ _tag: "TopicCreated", ...topic }))
  yield* inSteps(image.usersByName, (user) => ({ _tag: "UserPut", ...user }))
  for (const rules of values(image.aclRulesByTenant)) for (const rule of rules) yield { _tag: "AclPut", ...rule }
  yield* inSteps(image.bansByKey, (ban) => ({ _tag: "BanPut", ...ban }))
  yield* inSteps(image.amqpByKey, (definition, key) => ({ _tag: "AmqpPut", tenant: key.slice(0, key.indexOf("/")), definition }))
  yield* inSteps(image.configsByKey, (configs) => ({ _tag: "ConfigsPut", ...configs }))
  for (const definition of image.definitions.inOrderInSteps()) yield definition && { _tag: "DefinitionPut", ...definition }
  for (const [key, value] of image.configByKey.inOrder()) yield { _tag: "ConfigSet", key, value }
  // The older generation is full whenever it is not empty, so that remembering the newer one makes it the older again.
  yield* remembered(image.recentCommands.older)
  yield* remembered(image.recentCommands.newer)
}

export function* imageEvents(image: Image): Generator<MetadataEvent> {
  for (const event of imageEventsInSteps(image)) if (event !== undefined) yield event
}

export const imageToEvents = (image: Image): ReadonlyArray<MetadataEvent> => Array.from(imageEvents(image))

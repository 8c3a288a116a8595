/**
 * How one event makes the next image. Total over every event that a decider made, in the order it made them; anything else
 * is a bug and throws. Reads no clock.
 */
import { type AmqpDefinition, amqpDefinitionKey } from "@effectmq/schemas/metadata/AmqpDefinition"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import type { Tenant } from "@effectmq/schemas/metadata/Tenant"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { aclOf, banKey, configsKey, type Image, nameKey, withAcl } from "./Image.js"
import { defined } from "../deciders/Outcome.js"
import { withPartition } from "../placement/PartitionMoves.js"
import { rememberCommand } from "./RecentCommands.js"
import { TenantAcl } from "./TenantAcl.js"

const body = <E extends { readonly _tag: string }>(event: E): Omit<E, "_tag"> => {
  const { _tag, ...fields } = event
  return fields
}

const tenantOf = (image: Image, tenant: string): Tenant => {
  const known = image.tenantsById.get(tenant)
  if (known === undefined) throw new Error(`an event names tenant ${tenant}, which is not there`)
  return known
}

const nodeOf = (image: Image, nodeId: number): NodeState => {
  const known = image.nodesById.get(String(nodeId))
  if (known === undefined) throw new Error(`an event names node ${nodeId}, which is not there`)
  return known
}

const withFencing = (image: Image, nodeId: number, fencedAtMs: number | undefined): Partial<Image> => ({
  nodesById: image.nodesById.set(String(nodeId), { ...nodeOf(image, nodeId), fencedAtMs })
})

const topicNamed = (image: Image, key: string): Topic => {
  const known = image.topicsByName.get(key)
  if (known === undefined) throw new Error(`an event configures topic ${key}, which is not there`)
  return known
}

const withoutContents = (image: Image, tenant: string): Partial<Image> => ({
  ...withAcl(image, tenant, TenantAcl.empty),
  bansByKey: image.bansByKey.withoutTenant(tenant),
  amqpByKey: image.amqpByKey.withoutTenant(tenant),
  configsByKey: image.configsByKey.withoutTenant(tenant)
})

const changed = (image: Image, event: MetadataEvent): Partial<Image> => {
  switch (event._tag) {
    case "ClusterCreated":
      return { cluster: body(event) }
    case "NodeRegistered":
      return { nodesById: image.nodesById.set(String(event.nodeId), { ...body(event), fencedAtMs: undefined }) }
    case "NodeFenced":
      return withFencing(image, event.nodeId, event.fencedAtMs)
    case "NodeUnfenced":
      return withFencing(image, event.nodeId, undefined)
    case "NodeUnregistered":
      return {
        nodesById: image.nodesById.delete(String(event.nodeId)),
        locationsByNode: image.locationsByNode.delete(String(event.nodeId))
      }
    case "NodeLocated":
      return { locationsByNode: image.locationsByNode.set(String(event.nodeId), body(event)) }
    case "GroupPut":
      return { groupsById: image.groupsById.set(String(event.groupId), body(event)) }
    case "TenantCreated":
      return { tenantsById: image.tenantsById.set(event.tenant, { ...body(event), aclDefault: undefined }) }
    case "TenantConfigured":
      return { tenantsById: image.tenantsById.set(event.tenant, { ...tenantOf(image, event.tenant), ...body(event) }) }
    case "TenantDeleted":
      return {
        tenantsById: image.tenantsById.delete(event.tenant),
        definitions: image.definitions.withoutTenant(event.tenant),
        ...(event.withContents && withoutContents(image, event.tenant))
      }
    case "TopicCreated":
      return { topicsByName: image.topicsByName.set(nameKey(event.tenant, event.name), body(event)) }
    case "TopicConfigured": {
      const key = nameKey(event.tenant, event.name)
      const before = topicNamed(image, key)
      const { copies, createdAtMs, epochOffsets, topicId } = before
      const { engine, formerEngines } = event.engine === undefined ? before : event
      const topic = {
        ...body(event),
        ...defined({ copies, epochOffsets }),
        topicId,
        engine: engine ?? before.engine,
        createdAtMs
      }
      return { topicsByName: image.topicsByName.set(key, formerEngines === undefined ? topic : { ...topic, formerEngines }) }
    }
    case "PartitionPlaced": {
      const key = nameKey(event.tenant, event.name)
      return { topicsByName: image.topicsByName.set(key, withPartition(topicNamed(image, key), event)) }
    }
    case "TopicDeleted":
      return { topicsByName: image.topicsByName.delete(nameKey(event.tenant, event.name)) }
    case "UserPut":
      return { usersByName: image.usersByName.set(nameKey(event.tenant, event.name), body(event)) }
    case "UserDeleted":
      return { usersByName: image.usersByName.delete(nameKey(event.tenant, event.name)) }
    case "AclPut":
      return withAcl(image, event.tenant, aclOf(image, event.tenant).put(body(event)))
    case "AclDeleted":
      return withAcl(image, event.tenant, aclOf(image, event.tenant).delete(event.id))
    case "AclDefaultSet":
      return { tenantsById: image.tenantsById.set(event.tenant, { ...tenantOf(image, event.tenant), aclDefault: event.effect }) }
    case "BanPut":
      return { bansByKey: image.bansByKey.set(banKey(event), body(event)) }
    case "BanDeleted":
      return { bansByKey: image.bansByKey.delete(banKey(event)) }
    case "AmqpPut": {
      const key = nameKey(event.tenant, amqpDefinitionKey(event.definition))
      return { amqpByKey: image.amqpByKey.set(key, event.definition) }
    }
    case "AmqpDeleted":
      return { amqpByKey: image.amqpByKey.delete(nameKey(event.tenant, event.key)) }
    case "ConfigsPut": {
      const key = configsKey(event)
      return {
        configsByKey: event.values.length === 0 ? image.configsByKey.delete(key) : image.configsByKey.set(key, body(event))
      }
    }
    case "DefinitionPut":
      return { definitions: image.definitions.put(body(event)) }
    case "DefinitionDeleted":
      return { definitions: image.definitions.delete(event) }
    case "ConfigSet":
      return { configByKey: image.configByKey.set(event.key, event.value) }
    case "ConfigUnset":
      return { configByKey: image.configByKey.delete(event.key) }
    case "CommandApplied": {
      const { commandId, command, reply } = event
      return { recentCommands: rememberCommand(image.recentCommands, commandId, { command, reply }) }
    }
  }
}

/** Equals an `AmqpPut` for each of the tenant's definitions, and is faster. */
export const withAmqpDefinitions = (image: Image, tenant: string, definitions: ReadonlyArray<AmqpDefinition>): Image => {
  const keys = definitions.map((definition) => nameKey(tenant, amqpDefinitionKey(definition)))
  return { ...image, amqpByKey: image.amqpByKey.setOfTenant(keys, definitions) }
}

/** A start applies a hundred thousand events, and V8 takes microseconds to spread an object that a spread has made. */
const withVersion = (image: Image, version: number): Image => ({
  version,
  cluster: image.cluster,
  nodesById: image.nodesById,
  locationsByNode: image.locationsByNode,
  groupsById: image.groupsById,
  tenantsById: image.tenantsById,
  topicsByName: image.topicsByName,
  usersByName: image.usersByName,
  aclRulesByTenant: image.aclRulesByTenant,
  bansByKey: image.bansByKey,
  amqpByKey: image.amqpByKey,
  configsByKey: image.configsByKey,
  definitions: image.definitions,
  configByKey: image.configByKey,
  recentCommands: image.recentCommands
})

export const apply = (image: Image, event: MetadataEvent, sequence: number): Image =>
  Object.assign(withVersion(image, sequence), changed(image, event))

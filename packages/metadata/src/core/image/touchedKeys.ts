/**
 * Which keys of which table events can have changed.
 */
import { amqpDefinitionKey } from "@effectmq/schemas/metadata/AmqpDefinition"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { definitionKey } from "./DefinitionTable.js"
import type { TouchedByTable } from "./Delta.js"
import { banKey, nameKey } from "./Image.js"

export const touchedKeys = (events: ReadonlyArray<MetadataEvent>): TouchedByTable => {
  const touched = {
    nodes: new Set<string>(),
    tenants: new Set<string>(),
    topics: new Set<string>(),
    users: new Set<string>(),
    aclRules: new Set<string>(),
    bans: new Set<string>(),
    amqp: new Set<string>(),
    definitions: new Set<string>(),
    config: new Set<string>(),
    deletedTenants: new Set<string>()
  }
  for (const event of events) {
    switch (event._tag) {
      case "NodeRegistered":
      case "NodeFenced":
      case "NodeUnfenced":
      case "NodeUnregistered":
        touched.nodes.add(String(event.nodeId))
        break
      case "TenantCreated":
      case "TenantConfigured":
      case "AclDefaultSet":
        touched.tenants.add(event.tenant)
        break
      case "TenantDeleted":
        touched.tenants.add(event.tenant)
        touched.aclRules.add(event.tenant)
        touched.deletedTenants.add(event.tenant)
        break
      case "TopicCreated":
      case "TopicConfigured":
      case "PartitionPlaced":
      case "TopicDeleted":
        touched.topics.add(nameKey(event.tenant, event.name))
        break
      case "UserPut":
      case "UserDeleted":
        touched.users.add(nameKey(event.tenant, event.name))
        break
      case "AclPut":
      case "AclDeleted":
        touched.aclRules.add(event.tenant)
        break
      case "BanPut":
      case "BanDeleted":
        touched.bans.add(banKey(event))
        break
      case "AmqpPut":
        touched.amqp.add(nameKey(event.tenant, amqpDefinitionKey(event.definition)))
        break
      case "AmqpDeleted":
        touched.amqp.add(nameKey(event.tenant, event.key))
        break
      case "DefinitionPut":
      case "DefinitionDeleted":
        touched.definitions.add(definitionKey(event))
        break
      case "ConfigSet":
      case "ConfigUnset":
        touched.config.add(event.key)
        break
      case "NodeLocated":
      case "GroupPut":
      case "ConfigsPut":
      case "ClusterCreated":
      case "CommandApplied":
        break
    }
  }
  return touched
}

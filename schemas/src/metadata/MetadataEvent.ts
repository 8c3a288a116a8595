/**
 * Facts about the cluster's metadata, in the order they happened. Every event touches one thing, and carries what it became
 * whole, so that the same events are a snapshot.
 */
import { NodeLocation, ShardGroup } from "./ShardGroup.js"
import * as Schema from "effect/Schema"
import { EngineName } from "../Ids.js"
import { AclRule } from "./AclRule.js"
import { AmqpDefinition } from "./AmqpDefinition.js"
import { Ban, BanKind } from "./Ban.js"
import { Configs } from "./Configs.js"
import { Definition } from "./Definition.js"
import { ConfigValue } from "./MetadataCommand.js"
import { MetadataReply } from "./MetadataReply.js"
import { Node } from "./Node.js"
import { AclEffect, defaultQueueType, TenantQuota } from "./Tenant.js"
import { PartitionCopy, Topic, topicConfigFields } from "./Topic.js"
import { User } from "./User.js"

const event = <Tag extends string, Fields extends Schema.Struct.Fields>(tag: Tag, fields: Fields) =>
  Schema.Struct({ _tag: Schema.Literal(tag), ...fields })

const tenant = Schema.String
const name = Schema.String

export const ClusterCreated = event("ClusterCreated", { clusterId: Schema.String, createdAtMs: Schema.Int })
/** A node that registers is not fenced any more. */
export const NodeRegistered = event("NodeRegistered", Node.fields)
export const NodeFenced = event("NodeFenced", { nodeId: Schema.Int, fencedAtMs: Schema.Int })
export const NodeUnfenced = event("NodeUnfenced", { nodeId: Schema.Int })
export const NodeUnregistered = event("NodeUnregistered", { nodeId: Schema.Int })

export const NodeLocated = event("NodeLocated", NodeLocation.fields)
export const GroupPut = event("GroupPut", ShardGroup.fields)

export const TenantCreated = event("TenantCreated", { tenant, quota: TenantQuota, defaultQueueType, createdAtMs: Schema.Int })
export const TenantConfigured = event("TenantConfigured", { tenant, quota: TenantQuota, defaultQueueType })
/**
 * Its definitions go with it: an event for each might not fit into one entry of the log.
 * With `withContents`, so do its ACL rules, bans, AMQP definitions and configs.
 */
export const TenantDeleted = event("TenantDeleted", { tenant, withContents: Schema.optional(Schema.Literal(true)) })

export const TopicCreated = event("TopicCreated", Topic.fields)
/** The whole new configuration. */
export const TopicConfigured = event("TopicConfigured", {
  tenant,
  name,
  ...topicConfigFields,
  /** Absent where it stays; then the former ones stay as well. */
  engine: Schema.optional(EngineName),
  formerEngines: Schema.optional(Schema.Array(EngineName))
})
/** Where one partition is now, with all its copies in other groups. `replicas` is the topic's. */
export const PartitionPlaced = event("PartitionPlaced", {
  tenant,
  name,
  partition: Schema.Int,
  owner: Schema.Int,
  epochOffset: Schema.Int,
  copies: Schema.Array(PartitionCopy),
  replicas: Schema.optional(Schema.Int)
})
export const TopicDeleted = event("TopicDeleted", { tenant, name })

export const UserPut = event("UserPut", User.fields)
export const UserDeleted = event("UserDeleted", { tenant, name })

export const AclPut = event("AclPut", AclRule.fields)
export const AclDeleted = event("AclDeleted", { tenant, id: Schema.String })
export const AclDefaultSet = event("AclDefaultSet", { tenant, effect: Schema.optional(AclEffect) })

export const BanPut = event("BanPut", Ban.fields)
export const BanDeleted = event("BanDeleted", { tenant, kind: BanKind, value: Schema.String })

/** Of a virtual host: a durable exchange, queue, binding or policy. */
export const AmqpPut = event("AmqpPut", { tenant, definition: AmqpDefinition })
/** `key`: as `amqpDefinitionKey` says it. */
export const AmqpDeleted = event("AmqpDeleted", { tenant, key: Schema.String })

/** Without values the entry is gone. */
export const ConfigsPut = event("ConfigsPut", Configs.fields)

export const DefinitionPut = event("DefinitionPut", Definition.fields)
export const DefinitionDeleted = event("DefinitionDeleted", { tenant, kind: Schema.String, name })

export const ConfigSet = event("ConfigSet", { key: Schema.String, value: ConfigValue })
export const ConfigUnset = event("ConfigUnset", { key: Schema.String })

/** The last event of every command: a retry of the command finds its reply here. */
export const CommandApplied = event("CommandApplied", {
  commandId: Schema.String,
  /** Tag of the command. */
  command: Schema.String,
  reply: MetadataReply
})

export const MetadataEvent = Schema.Union([
  ClusterCreated,
  NodeRegistered,
  NodeFenced,
  NodeUnfenced,
  NodeUnregistered,
  NodeLocated,
  GroupPut,
  TenantCreated,
  TenantConfigured,
  TenantDeleted,
  TopicCreated,
  TopicConfigured,
  PartitionPlaced,
  TopicDeleted,
  UserPut,
  UserDeleted,
  AclPut,
  AclDeleted,
  AclDefaultSet,
  BanPut,
  BanDeleted,
  AmqpPut,
  AmqpDeleted,
  ConfigsPut,
  DefinitionPut,
  DefinitionDeleted,
  ConfigSet,
  ConfigUnset,
  CommandApplied
])
export type MetadataEvent = typeof MetadataEvent.Type
export type MetadataEventTag = MetadataEvent["_tag"]
export type EventOf<Tag extends MetadataEventTag> = Extract<MetadataEvent, { readonly _tag: Tag }>

/**
 * Wishes for a change of the cluster's metadata. A command names itself, so that a retried one is applied once, and brings
 * its time, because whoever applies its events reads no clock.
 */
import { NodeLocation, ShardGroup } from "./ShardGroup.js"
import * as Schema from "effect/Schema"
import { EngineName } from "../Ids.js"
import { AclRule } from "./AclRule.js"
import { AmqpDefinition } from "./AmqpDefinition.js"
import { BanKind, banFields } from "./Ban.js"
import { Configs } from "./Configs.js"
import { DefinitionCondition, DefinitionQuota, DefinitionWrite } from "./Definition.js"
import type { DoneReply, PutReply, TopicReply } from "./MetadataReply.js"
import { nodeFields } from "./Node.js"
import { AclEffect, defaultQueueType, TenantQuota } from "./Tenant.js"
import { TopicCleanup, TopicDurability, TopicSetting } from "./Topic.js"
import { userFields } from "./User.js"

/** Fields of every command. */
export const stampFields = {
  /** 1 to 128 characters, chosen by who wishes; the same in every retry. */
  commandId: Schema.String,
  /** Wall-clock ms of who wishes. */
  atMs: Schema.Int
}

const command = <Tag extends string, Fields extends Schema.Struct.Fields>(tag: Tag, fields: Fields) =>
  Schema.Struct({ _tag: Schema.Literal(tag), ...stampFields, ...fields })

const tenant = Schema.String
const name = Schema.String
/** If another topic has the name by now, the refusal is `UnknownTopic`. */
const topicId = Schema.optional(Schema.Int)

/**
 * A part of the metadata that a command was computed from, with its fingerprint at that time. The parts are one user, the accounts of one
 * name in all tenants, one ACL rule, the ACL rules of one user, one role, the ACL rules of one role, one tenant,
 * and the whole dynamic configuration. Names that a part does not need are empty.
 */
export const Precondition = Schema.Struct({
  part: Schema.Literals(["user", "accounts", "rule", "user-rules", "role", "role-rules", "tenant", "config"]),
  tenant,
  name,
  fingerprint: Schema.String
})
export type Precondition = typeof Precondition.Type

/** If one of these parts has changed, the refusal is an `InvalidField` for the field `expected`. */
const preconditions = Schema.optional(Schema.Array(Precondition))

/** `release` is that of the node that creates the cluster, and selects the compatibility level. */
export const CreateCluster = command("CreateCluster", { clusterId: Schema.String, release: Schema.optional(Schema.String) })
/** Registering a node again replaces what is known of it and ends its fencing; refused where it comes with another store. */
export const RegisterNode = command("RegisterNode", {
  ...nodeFields,
  /** Set only by the leader, for a node that has lost this store. The node gets the new store and stays fenced. */
  replacesStoreId: Schema.optional(Schema.String)
})
/** The node is silent. */
export const FenceNode = command("FenceNode", { nodeId: Schema.Int })
/** It was heard of again. */
export const UnfenceNode = command("UnfenceNode", { nodeId: Schema.Int })
/** It is removed; its number may be given to a new node. */
export const UnregisterNode = command("UnregisterNode", { nodeId: Schema.Int })

/** Replaces groups and locations of nodes, all or none. Each group must have its next revision. */
export const ChangeGroups = command("ChangeGroups", { groups: Schema.Array(ShardGroup), locations: Schema.Array(NodeLocation) })

export const CreateTenant = command("CreateTenant", { tenant, quota: TenantQuota, defaultQueueType })
export const ConfigureTenant = command("ConfigureTenant", { tenant, quota: TenantQuota, defaultQueueType, preconditions })
/**
 * Refused while the tenant has topics, users or queues; its rules, bans and definitions go with it.
 * With `asVirtualHost`, its users, its queues and the topics of its streams go too.
 * With `withEverything`, all its users, queues and topics go. If they are too many for one command, it deletes a portion and keeps the tenant.
 */
export const DeleteTenant = command("DeleteTenant", {
  tenant,
  asVirtualHost: Schema.optional(Schema.Boolean),
  withEverything: Schema.optional(Schema.Boolean)
})

/** Defaults: engine file, 1 partition, cleanup delete, durability fsync, everything kept, nothing bound. */
export const CreateTopic = command("CreateTopic", {
  tenant,
  name,
  engine: Schema.optional(EngineName),
  partitions: Schema.optional(Schema.Int),
  retentionMs: Schema.optional(Schema.Int),
  retentionBytes: Schema.optional(Schema.Int),
  cleanup: Schema.optional(TopicCleanup),
  durability: Schema.optional(TopicDurability),
  mqttFilter: Schema.optional(Schema.String),
  settings: Schema.optional(Schema.Array(TopicSetting)),
  replicas: Schema.optional(Schema.Int),
  /** The nodes that are to store each partition, the preferred leader first. */
  assignment: Schema.optional(Schema.Array(Schema.Array(Schema.Int))),
  /** The shard group of each partition, 0 for one that is decided later; absent: they are spread over the nodes. */
  owners: Schema.optional(Schema.Array(Schema.Int))
})
/** An absent field stays as it is; null takes a limit or a binding away. */
export const ConfigureTopic = command("ConfigureTopic", {
  tenant,
  name,
  topicId,
  engine: Schema.optional(EngineName),
  partitions: Schema.optional(Schema.Int),
  retentionMs: Schema.optional(Schema.NullOr(Schema.Int)),
  retentionBytes: Schema.optional(Schema.NullOr(Schema.Int)),
  cleanup: Schema.optional(TopicCleanup),
  durability: Schema.optional(TopicDurability),
  mqttFilter: Schema.optional(Schema.NullOr(Schema.String)),
  /** Takes the place of all that there were. */
  settings: Schema.optional(Schema.Array(TopicSetting)),
  replicas: Schema.optional(Schema.Int),
  /** Both of the partitions that come with this command. */
  assignment: Schema.optional(Schema.Array(Schema.Array(Schema.Int))),
  owners: Schema.optional(Schema.Array(Schema.Int)),
  /** The cluster mirror that asks. Only it may change the configs that a topic takes from its source. */
  mirrorId: Schema.optional(Schema.String),
  /** The state that the change was computed from. If the topic differs, the refusal is an `InvalidField` for this field. */
  expected: Schema.optional(
    Schema.Struct({
      topicId: Schema.Int,
      engine: EngineName,
      retentionMs: Schema.optional(Schema.Int),
      retentionBytes: Schema.optional(Schema.Int),
      cleanup: TopicCleanup,
      durability: TopicDurability,
      mqttFilter: Schema.optional(Schema.String),
      settings: Schema.optional(Schema.Array(TopicSetting))
    })
  )
})
/**
 * Places partitions that are in no shard group: those of `partitions` in the group `nodeId`, which holds records of them, or without it all that are
 * left in the groups in turn.
 */
export const PlaceTopic = command("PlaceTopic", {
  tenant,
  name,
  topicId,
  nodeId: Schema.optional(Schema.Int),
  partitions: Schema.optional(Schema.Array(Schema.Int)),
  /** `partitions` lie whole in this engine, which all nodes reach. While it is the topic's, they are taken from fenced nodes too. */
  sharedEngine: Schema.optional(EngineName)
})
const ofPartition = { tenant, name, topicId: Schema.Int, partition: Schema.Int }
/** Moves a partition into a shard group with these replicas, the preferred leader first. Without them: ends its move. */
export const MovePartition = command("MovePartition", { ...ofPartition, replicas: Schema.optional(Schema.Array(Schema.Int)) })
/** A step of a move, by one of its two groups in its current epoch. `resume` and `finish` name the seal that they end. */
export const AdvanceMove = command("AdvanceMove", {
  ...ofPartition,
  groupId: Schema.Int,
  epoch: Schema.Int,
  step: Schema.Literals(["seal", "resume", "finish", "forget"]),
  sealedAt: Schema.optional(Schema.Int),
  /** The engine that has the copy. */
  engine: EngineName
})
export const DeleteTopic = command("DeleteTopic", { tenant, name, topicId })

/** Makes the user or replaces it whole. */
export const PutUser = command("PutUser", {
  ...userFields,
  /**
   * The password hash that the user must have, refused where it has another by now; null: there must be no such user.
   */
  replacing: Schema.optional(Schema.NullOr(Schema.String)),
  /** Users of this name in other tenants who have the hash `replacing` get the new hash in the same step. */
  withCopies: Schema.optional(Schema.Boolean),
  preconditions
})
export const DeleteUser = command("DeleteUser", { tenant, name, preconditions })

/** Makes the rule or replaces it whole. */
export const PutAcl = command("PutAcl", {
  ...AclRule.fields,
  /**
   * The leader chooses the position: a new rule goes before or behind all others, and an existing rule stays where it is.
   */
  placement: Schema.optional(Schema.Literals(["first", "last"])),
  preconditions
})
export const DeleteAcl = command("DeleteAcl", { tenant, id: Schema.String, preconditions })
/** Without `effect` the broker's configuration decides again. */
export const SetAclDefault = command("SetAclDefault", { tenant, effect: Schema.optional(AclEffect) })

export const AccountStep = Schema.Union([
  Schema.TaggedStruct("PutUser", userFields),
  Schema.TaggedStruct("DeleteUser", { tenant, name }),
  Schema.TaggedStruct("PutAcl", AclRule.fields),
  Schema.TaggedStruct("DeleteAcl", { tenant, id: Schema.String })
])
export type AccountStep = typeof AccountStep.Type

/** Changes users and ACL rules in the given order, all or none. */
export const ChangeAccounts = command("ChangeAccounts", { steps: Schema.Array(AccountStep), preconditions })

/** Makes the ban or replaces it whole; bans whose time has passed at `atMs` are cleared away. */
export const PutBan = command("PutBan", banFields)
export const DeleteBan = command("DeleteBan", { tenant, kind: BanKind, value: Schema.String })

/** Changes a virtual host, all at once. What is deleted is named as `amqpDefinitionKey` does; what is not there is deleted already. */
export const ChangeAmqp = command("ChangeAmqp", {
  tenant,
  put: Schema.Array(AmqpDefinition),
  deleted: Schema.Array(Schema.String),
  /**
   * The exchanges and queues that the change is meant for, each with its `amqpIdOf`. If one of them has been deleted or replaced, the command
   * changes nothing.
   */
  expected: Schema.optional(Schema.Array(Schema.Struct({ key: Schema.String, id: Schema.String }))),
  /** The shard group that decided on the change. The command is refused once that group has a later epoch. */
  decidedBy: Schema.optional(Schema.Struct({ groupId: Schema.Int, epoch: Schema.Int })),
  /** The command is refused unless it deletes every definition whose key has this prefix. */
  emptiedPrefix: Schema.optional(Schema.String)
})

/** Sets `values` and removes the keys `removed`; the others stay. */
export const ChangeConfigs = command("ChangeConfigs", { ...Configs.fields, removed: Schema.Array(Schema.String) })

/** Writes and deletes definitions, all or none, if every condition holds. The quotas are those of the kinds that it writes. */
export const ChangeDefinitions = command("ChangeDefinitions", {
  tenant,
  writes: Schema.Array(DefinitionWrite),
  conditions: Schema.Array(DefinitionCondition),
  quotas: Schema.Array(DefinitionQuota),
  preconditions
})

/** Value of a dynamic configuration key; what keys exist is the business of who reads them. */
export const ConfigValue = Schema.Union([Schema.String, Schema.Finite, Schema.Boolean])
export type ConfigValue = typeof ConfigValue.Type

export const SetConfig = command("SetConfig", { key: Schema.String, value: ConfigValue, preconditions })
export const UnsetConfig = command("UnsetConfig", { key: Schema.String, preconditions })

export const MetadataCommand = Schema.Union([
  CreateCluster,
  RegisterNode,
  FenceNode,
  UnfenceNode,
  UnregisterNode,
  ChangeGroups,
  CreateTenant,
  ConfigureTenant,
  DeleteTenant,
  CreateTopic,
  ConfigureTopic,
  PlaceTopic,
  MovePartition,
  AdvanceMove,
  DeleteTopic,
  PutUser,
  DeleteUser,
  PutAcl,
  DeleteAcl,
  SetAclDefault,
  ChangeAccounts,
  PutBan,
  DeleteBan,
  ChangeAmqp,
  ChangeConfigs,
  ChangeDefinitions,
  SetConfig,
  UnsetConfig
])
export type MetadataCommand = typeof MetadataCommand.Type
export type MetadataCommandTag = MetadataCommand["_tag"]
export type CommandOf<Tag extends MetadataCommandTag> = Extract<MetadataCommand, { readonly _tag: Tag }>

type PutTag = "RegisterNode" | "PutUser" | "PutAcl" | "PutBan" | "SetConfig"

/** The reply that a command of this tag gets. */
export type ReplyOf<Tag extends MetadataCommandTag> = Tag extends "CreateTopic"
  ? TopicReply
  : Tag extends PutTag
    ? PutReply
    : DoneReply

/**
 * The cluster's metadata as a value. Nothing in it changes after it was made; a newer image shares what is the same, so that
 * `before.topicsByName === after.topicsByName` says that no topic changed.
 */
import type { NodeLocation, ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import type { AmqpDefinition } from "@effectmq/schemas/metadata/AmqpDefinition"
import type { Ban, BanKind } from "@effectmq/schemas/metadata/Ban"
import type { Configs } from "@effectmq/schemas/metadata/Configs"
import type { ConfigValue } from "@effectmq/schemas/metadata/MetadataCommand"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import type { Tenant } from "@effectmq/schemas/metadata/Tenant"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { User } from "@effectmq/schemas/metadata/User"
import { DefinitionTable } from "./DefinitionTable.js"
import type { RecentCommands } from "./RecentCommands.js"
import { emptyRecentCommands } from "./RecentCommands.js"
import { Table } from "./Table.js"
import { TenantAcl } from "./TenantAcl.js"

export interface Cluster {
  readonly clusterId: string
  readonly createdAtMs: number
}

export interface Image {
  /** Sequence of the last event it holds; 0 before the first. */
  readonly version: number
  /** undefined before the cluster was made. */
  readonly cluster: Cluster | undefined
  readonly nodesById: Table<NodeState>
  readonly locationsByNode: Table<NodeLocation>
  /** Read them through `Groups`, which adds the implicit ones. */
  readonly groupsById: Table<ShardGroup>
  readonly tenantsById: Table<Tenant>
  /** By `nameKey(tenant, name)`. */
  readonly topicsByName: Table<Topic>
  /** By `nameKey(tenant, name)`. */
  readonly usersByName: Table<User>
  /** By tenant, in the order in which they are tried: by position, then by id. Reading it costs as much as there are rules: see `aclOf`. */
  readonly aclRulesByTenant: Table<ReadonlyArray<AclRule>>
  /** By `banKey`. Bans whose time has passed may still be here: compare `untilMs`. */
  readonly bansByKey: Table<Ban>
  /** Durable exchanges, queues, bindings and policies, by `nameKey(tenant, amqpDefinitionKey(definition))`. */
  readonly amqpByKey: Table<AmqpDefinition>
  /** Of Kafka's groups and quotas, by `configsKey`. */
  readonly configsByKey: Table<Configs>
  /** Read them through `Definitions`. */
  readonly definitions: DefinitionTable
  readonly configByKey: Table<ConfigValue>
  readonly recentCommands: RecentCommands
}

/** Tenant names hold no slash, so the first one ends it. */
export const nameKey = (tenant: string, name: string): string => `${tenant}/${name}`

export const banKey = (ban: { readonly tenant: string; readonly kind: BanKind; readonly value: string }): string =>
  `${ban.tenant}/${ban.kind}/${ban.value}`

export const configsKey = ({ kind, name, tenant }: Omit<Configs, "values">): string => `${tenant}/${kind}/${name}`

export const emptyImage: Image = {
  version: 0,
  cluster: undefined,
  nodesById: Table.empty(),
  locationsByNode: Table.empty(),
  groupsById: Table.empty(),
  tenantsById: Table.empty(),
  topicsByName: Table.perTenant(),
  usersByName: Table.perTenant(),
  aclRulesByTenant: Table.empty(),
  bansByKey: Table.perTenant(),
  amqpByKey: Table.perTenant(),
  configsByKey: Table.perTenant(),
  definitions: DefinitionTable.empty,
  configByKey: Table.empty(),
  recentCommands: emptyRecentCommands
}

export const topicOf = (image: Image, tenant: string, name: string): Topic | undefined =>
  image.topicsByName.get(nameKey(tenant, name))

/** Names one topic, and never a later topic of the same name. Every `Topic` is one. */
export type TopicIdentity = Pick<Topic, "tenant" | "name" | "topicId">

/** The fields by which a command or a call between nodes names its topic. */
export const identityOf = ({ name, tenant, topicId }: TopicIdentity): TopicIdentity => ({ tenant, name, topicId })

/**
 * The topic with this id, or undefined if it has been deleted, even if another topic has its name.
 * A request without an id gets the topic that has the name.
 */
export const topicWithId = (image: Image, tenant: string, name: string, topicId: number | undefined): Topic | undefined => {
  const topic = topicOf(image, tenant, name)
  return topicId === undefined || topic?.topicId === topicId ? topic : undefined
}

/** Whether one of the tenant's queues is placed in one of these shard groups. */
export const hasQueuesIn = (image: Image, tenant: string, groupIds: ReadonlyArray<number | undefined>): boolean => {
  for (const queue of image.amqpByKey.valuesWithPrefix(nameKey(tenant, "queue/")))
    if (queue.kind === "queue" && queue.placement !== undefined && groupIds.includes(queue.placement.group)) return true
  return false
}

export const userOf = (image: Image, tenant: string, name: string): User | undefined =>
  image.usersByName.get(nameKey(tenant, name))

/** Names the indexed rules from which `withAcl` has derived a table of arrays. A weak map with an entry for each change would cause long pauses. */
const indexed = Symbol("indexed rules")
/** The same for the tables that other code has built. */
const aclsByArrays = new WeakMap<Image["aclRulesByTenant"], Table<TenantAcl>>()

/** By tenant, for those that have rules. If the table of arrays was built by other code than `withAcl`, it is indexed now. */
export const aclsOf = ({ aclRulesByTenant }: Image): Table<TenantAcl> => {
  let acls =
    (aclRulesByTenant as Image["aclRulesByTenant"] & { readonly [indexed]?: Table<TenantAcl> })[indexed] ??
    aclsByArrays.get(aclRulesByTenant)
  if (acls === undefined) {
    acls = aclRulesByTenant.lazyMap((rules) => rules.reduce((acl, rule) => acl.put(rule), TenantAcl.empty))
    aclsByArrays.set(aclRulesByTenant, acls)
  }
  return acls
}

export const aclOf = (image: Image, tenant: string): TenantAcl => aclsOf(image).get(tenant) ?? TenantAcl.empty

/** All rules, in order. */
export const aclRulesOf = (image: Image, tenant: string): ReadonlyArray<AclRule> => aclOf(image, tenant).rules.toArray()

const arrayOf = ({ rules }: TenantAcl): ReadonlyArray<AclRule> => rules.toArray()

/** The member of the image in which the tenant has these rules. */
export const withAcl = (image: Image, tenant: string, acl: TenantAcl): Pick<Image, "aclRulesByTenant"> => {
  const acls = acl.size === 0 ? aclsOf(image).delete(tenant) : aclsOf(image).set(tenant, acl)
  return { aclRulesByTenant: Object.defineProperty(acls.lazyMap(arrayOf), indexed, { value: acls }) }
}

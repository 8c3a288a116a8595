/**
 * A shard group: a set of shards with one owner. It is the unit of placement, replication and failover.
 */
import * as Schema from "effect/Schema"

const nodeIds = Schema.Array(Schema.Int)

export const ShardGroup = Schema.Struct({
  /** The data that a node stored before there were groups is the group with that node's number. */
  groupId: Schema.Int,
  /** Rises by one with every change. A change that was decided on another revision is refused. */
  revision: Schema.Int,
  /** Rises with every new owner or primary, and with every start of one. Replicas refuse older epochs. */
  epoch: Schema.Int,
  /** The node that serves its clients and appends to it. */
  owner: Schema.Int,
  /** The replica that numbers the journal's entries. It is the owner, or stores for the owner. */
  primary: Schema.Int,
  /** The start of the primary's process that has claimed this epoch; empty until one has. */
  incarnation: Schema.String,
  /** The primary has recovered the group, and the owner serves it. */
  isOpen: Schema.Boolean,
  /** It waits for its first replicas, and has never been served. */
  isNew: Schema.Boolean,
  /** It has only partitions and queues that chose their replicas: no sessions or coordinators. */
  isDedicated: Schema.Boolean,
  /** The nodes of which a majority must store an append. Empty: the group is retired, and its data are gone. */
  replicas: nodeIds,
  /** The replicas that keep up, as the primary last reported. Safety does not depend on it. */
  inSync: nodeIds,
  /** The replicas that it is to have, the preferred primary first. */
  target: nodeIds,
  /** The preferred owner; 0: the primary. */
  broker: Schema.Int,
  /** How many replicas were asked for. */
  copies: Schema.Int,
  /** Changes when the metadata are restored: a topic that is missing then was not deleted. */
  history: Schema.String
})
export type ShardGroup = typeof ShardGroup.Type

/** What placement needs to know of a node. */
export const NodeLocation = Schema.Struct({
  nodeId: Schema.Int,
  host: Schema.String,
  rack: Schema.optional(Schema.String),
  /** Of a further process of `--processes`: the node whose disk it shares. */
  processOf: Schema.optional(Schema.Int),
  /** How many groups the cluster should have for this node. */
  groups: Schema.Int,
  /** The replicas of the first groups, if they are created for this node. */
  replicas: Schema.optional(Schema.Int),
  /** Its groups move away, and it is given no others. */
  isDraining: Schema.Boolean
})
export type NodeLocation = typeof NodeLocation.Type

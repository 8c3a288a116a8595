/**
 * `/api/v1/cluster`: the nodes of a cluster, what each knows of the metadata log, and changes of who takes part.
 */
import { GroupStatus } from "./ShardGroups.js"
import * as Schema from "effect/Schema"
import { NodeRole } from "../metadata/Node.js"
import { NodeFailure } from "../metadata/NodeAdmission.js"
import { isNodeAddress } from "../config/ClusterNodes.js"

export const ClusterRole = Schema.Literals(["leader", "follower", "candidate", "learner", "observer"])
export type ClusterRole = typeof ClusterRole.Type

/**
 * `starting`: or stopping. `joining`: its log does not name it yet. `takenOut`: it was in the cluster and is not any more. `noSpace`: it
 * waits for space on its disk. `fault`: it takes part no more.
 */
export const NodeStanding = Schema.Literals(["alive", "starting", "joining", "takenOut", "noSpace", "fault"])
export type NodeStanding = typeof NodeStanding.Type

/** What a node says of itself. */
export const NodeReport = Schema.Struct({
  nodeId: Schema.Int,
  role: ClusterRole,
  term: Schema.Int,
  /** Whom it follows; 0 for nobody. */
  leaderId: Schema.Int,
  /** Of its log. */
  firstIndex: Schema.Int,
  lastIndex: Schema.Int,
  commitIndex: Schema.Int,
  /** All up to it that are commands are in the image; others change nothing there. */
  appliedIndex: Schema.Int,
  snapshotIndex: Schema.Int,
  /** Events its image holds. */
  imageVersion: Schema.Int,
  /** Over everything applied, 64 hex digits: equal on two nodes at equal `appliedIndex`, or one of them is wrong. */
  chainHash: Schema.String,
  /** The hash of the image at `imageVersion`, as 64 hex digits. It is empty if the image has more than 100,000 objects. */
  imageHash: Schema.String,
  /** The release that the node runs. A node before 0.11.0 leaves it out, and is recognised by that. */
  release: Schema.optional(Schema.String),
  /** Absent where its release does not say it. */
  standing: Schema.optional(NodeStanding),
  /** Where it is not alive: why. */
  fault: Schema.optional(Schema.String)
})
export type NodeReport = typeof NodeReport.Type

/** `outgoing`: it votes until the change of membership that is under way is done. */
export const NodePart = Schema.Literals(["voter", "outgoing", "learner", "observer"])
export type NodePart = typeof NodePart.Type

export const ClusterNode = Schema.Struct({
  nodeId: Schema.Int,
  name: Schema.String,
  /** `host:port` of its RPC listener; absent where it has none. */
  address: Schema.optional(Schema.String),
  /** Of the software. */
  version: Schema.String,
  part: NodePart,
  /** The leader has given its work to others, because it is silent or cannot do that work. */
  fenced: Schema.Boolean,
  /** Present while the node gets no shard groups back because of this failure. */
  probation: Schema.optional(NodeFailure),
  /** Present from a drain until its cancellation. `drained`: the node serves no shard group, and none of its replicas is still to move. */
  drain: Schema.optional(Schema.Literals(["draining", "drained"])),
  /** Absent where nodes share nothing, and until it has registered. */
  roles: Schema.optional(Schema.Array(NodeRole)),
  /** What is there and on no other node; absent where nodes share nothing. */
  holds: Schema.optional(
    Schema.Struct({
      /** Each as `topic/partition`. */
      partitions: Schema.Array(Schema.String),
      /** Tenants whose virtual host is there, with what it has of exchanges and queues. */
      virtualHosts: Schema.Array(Schema.String)
    })
  ),
  /** Entries behind the leader; absent where that is not known. */
  lag: Schema.optional(Schema.Int),
  /** Absent: it did not answer in time. */
  report: Schema.optional(NodeReport)
})
export type ClusterNode = typeof ClusterNode.Type

export const ClusterStatus = Schema.Struct({
  clusterId: Schema.String,
  /** Who answers. */
  askedNodeId: Schema.Int,
  /** 0: there is none that this node knows of. */
  leaderId: Schema.Int,
  term: Schema.Int,
  /** True: no majority confirmed what is said here; it may be old. */
  stale: Schema.Boolean,
  /** With `stale`: for how long the node has heard of no leader. If it started without a quorum, its metadata are older than that. */
  staleMs: Schema.optional(Schema.Int),
  /** By rising `nodeId`. */
  nodes: Schema.Array(ClusterNode),
  /** Without what only their owners know, which `/cluster/groups` adds. Absent on a node alone. */
  groups: Schema.optional(Schema.Array(GroupStatus))
})
export type ClusterStatus = typeof ClusterStatus.Type

/** Body of `POST /cluster/nodes`: the node is taken in as a learner and, where `voter`, gets a vote once it has caught up. */
export const AddNodeBody = Schema.Struct({
  nodeId: Schema.Int.check(Schema.isBetween({ minimum: 1, maximum: 2147483647 })),
  address: Schema.String.check(
    Schema.makeFilter((text) => isNodeAddress(text) || `expected host:port of the node's RPC listener, got ${text}`)
  ),
  voter: Schema.Boolean
})
export type AddNodeBody = typeof AddNodeBody.Type

/** Body of `POST /cluster/leader`. */
export const TransferBody = Schema.Struct({ nodeId: Schema.Int })
export type TransferBody = typeof TransferBody.Type

/** Answer of `POST /cluster/snapshot`. */
export const SnapshotTaken = Schema.Struct({
  nodeId: Schema.Int,
  index: Schema.Int,
  imageVersion: Schema.Int,
  bytes: Schema.Int
})
export type SnapshotTaken = typeof SnapshotTaken.Type

/**
 * `/api/v1/cluster`: shard groups, and the commands that move them.
 */
import * as Schema from "effect/Schema"

const nodeIds = Schema.Array(Schema.Int)

const progressFields = {
  /** Of its shards on the primary's disk; absent for a group with one replica that is not moving. */
  sizeBytes: Schema.optional(Schema.Int),
  /** Why it cannot be served. */
  problem: Schema.optional(Schema.String),
  /** The other replicas, and the nodes that are to become one. */
  followers: Schema.Array(
    Schema.Struct({
      nodeId: Schema.Int,
      /** Absent while it is not connected, or is being copied. */
      lagBytes: Schema.optional(Schema.Int),
      /** Of the copy that is under way. */
      copiedBytes: Schema.Int
    })
  )
}

/** What only the primary knows. */
export const GroupProgress = Schema.Struct({ groupId: Schema.Int, ...progressFields })
export type GroupProgress = typeof GroupProgress.Type

const GroupState = Schema.Literals(["online", "moving", "degraded", "recovering", "offline"])

export const GroupStatus = Schema.Struct({
  groupId: Schema.Int,
  /** `degraded`: fewer replicas are in sync than were asked for. `offline`: no majority of its replicas is alive, or the node that answers has no quorum. */
  state: GroupState,
  /** Present if the node that answers has no quorum: the state that it last knew. The other fields are equally old. */
  lastKnown: Schema.optional(Schema.Struct({ state: GroupState, ageMs: Schema.Int })),
  /** The node that serves its clients. */
  owner: Schema.Int,
  /** The replica that numbers its writes: the owner, unless that stores nothing. */
  primary: Schema.Int,
  epoch: Schema.Int,
  replicas: nodeIds,
  inSync: nodeIds,
  /** The replicas that it is to have, the preferred primary first. */
  target: nodeIds,
  /** How many replicas were asked for. */
  copies: Schema.Int,
  /** It has only partitions of topics that chose their replicas. */
  isDedicated: Schema.Boolean,
  /** Two of its replicas are on one host. */
  sharesHost: Schema.Boolean,
  /** Of users' topics. */
  partitions: Schema.Int,
  ...progressFields
})
export type GroupStatus = typeof GroupStatus.Type

/** Body of `POST /cluster/drain`. `cancel`: the node may be given groups again. */
export const DrainBody = Schema.Struct({ nodeId: Schema.Int, cancel: Schema.optional(Schema.Boolean) })

/** Body of `POST /cluster/balance`. */
export const BalanceBody = Schema.Struct({ dryRun: Schema.optional(Schema.Boolean) })

/** Body of `POST /cluster/replicate`. */
export const ReplicateBody = Schema.Struct({
  replicas: Schema.Int.check(Schema.isBetween({ minimum: 1, maximum: 7 }))
})

/** The MQTT connections of a broker, and the number that it would have if they were even. */
export const ConnectionShare = Schema.Struct({ nodeId: Schema.Int, connections: Schema.Int, share: Schema.Int })
export type ConnectionShare = typeof ConnectionShare.Type

/** Answer of the three: the moves that begin, with the replicas before and after, the primary first. */
export const GroupMoves = Schema.Struct({
  moves: Schema.Array(
    Schema.Struct({ groupId: Schema.Int, from: nodeIds, to: nodeIds, fromOwner: Schema.Int, toOwner: Schema.Int })
  ),
  /** Of `balance`. `partitions`: the cluster is quiet, or a broker has not reported its traffic. */
  weighedBy: Schema.optional(Schema.Literals(["traffic", "partitions"])),
  /** Of `balance`. Empty if the connections are even enough. */
  connections: Schema.optional(Schema.Array(ConnectionShare))
})
export type GroupMoves = typeof GroupMoves.Type

/** Answer of `GET /cluster/nodes/:nodeId/loss`: what the removal of a node would cost. */
export const RemovalLoss = Schema.Struct({
  /** It has their only replica. Their MQTT sessions, delayed messages and committed offsets would be lost, with the two lists below. */
  lostGroups: nodeIds,
  partitions: Schema.Array(Schema.String),
  virtualHosts: Schema.Array(Schema.String),
  /** They would go on from one other replica, which may lack their newest writes. */
  reducedGroups: nodeIds,
  /** The node is running, so its removal first moves this data to other nodes. */
  movesFirst: Schema.optional(Schema.Boolean)
})
export type RemovalLoss = typeof RemovalLoss.Type

export const losesData = ({ lostGroups, reducedGroups }: RemovalLoss): boolean => lostGroups.length + reducedGroups.length > 0

export const lossText = ({ lostGroups, partitions, reducedGroups, virtualHosts }: RemovalLoss): string => {
  const listing = (names: ReadonlyArray<string | number>, text: string) =>
    names.length === 0 ? [] : [`  ${text} ${names.join(", ")}`]
  const lines = [
    ...listing(lostGroups, "MQTT sessions, delayed messages and committed offsets of the shard groups"),
    ...listing(partitions, "the records of the partitions"),
    ...listing(virtualHosts, "the queued AMQP messages of the tenants"),
    ...listing(reducedGroups, "perhaps the newest writes of the shard groups")
  ]
  return lines.length === 0 ? "No data is lost by removing it." : `Without it the cluster loses:\n${lines.join("\n")}`
}

/** Ends the message of a removal that has run out of time while the node's data is still being moved. */
export const repeatRemovalAdvice = "The moves continue: repeat the removal to wait for them"

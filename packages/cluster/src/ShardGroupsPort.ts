/**
 * The Tag and the types of `ShardGroups`, which exports them. They have their own file so that `ClusterContext` can import them without a circle.
 */
import type { NodeTransportService } from "@effectmq/network/nodes/NodeTransport"
import type { ConnectionShare, GroupProgress } from "@effectmq/schemas/admin/ShardGroups"
import type { NodeAddress } from "@effectmq/schemas/metadata/Node"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { PausedGroup } from "@effectmq/schemas/rpc/BackupRpcs"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { Ownership } from "./ownership/Ownership.js"

/** What a controller keeps of a partition outside its records, and must go with it to another group. */
export interface PartitionState {
  /** Nothing is appended to the partition any more. undefined: there is nothing. */
  save(topic: Topic, partition: number): Effect.Effect<Uint8Array | undefined, { readonly message: string }>
  /** Replaces, durably, what the group has. The partition is not served here meanwhile. */
  load(topic: Topic, partition: number, state: Uint8Array | undefined): Effect.Effect<void, { readonly message: string }>
}

/** The planned end of an activation. */
export interface Departure {
  /** The lowest epoch that the next activation can have. It is undefined if nothing can be handed over. */
  readonly nextEpoch: number | undefined
  readonly isNodeStopping: boolean
  /** The upgrade is finished, so the next activation can read the newest formats. */
  readonly isFinalized: boolean
  /** No wait of a step may last beyond this value of `performance.now()`. It may be infinite. */
  readonly deadlineMs: number
  /** Waits for a condition. All waits of a departure share a few seconds, and end if the group is lost. */
  until(holds: () => boolean): Effect.Effect<void>
  /** Adds a record for the next activation, which gets all records or none. Finalizers may still call it. */
  save(name: string, record: Uint8Array): void
}

/** Passes state in memory from one activation to the next, in a planned move. */
export interface Handover {
  /** Returns, once, the records that the previous activation has saved under the name. */
  take(name: string): ReadonlyArray<Buffer>
  /** The step runs before `onLeave`, while all controllers and links still work. The step that was added last runs first. */
  onDeparture(step: (departure: Departure) => Effect.Effect<void>): void
}

/** One activation of a group on this node. */
export interface ActiveGroup {
  readonly groupId: number
  /** Higher than that of every other node that has owned it. */
  readonly epoch: number
  /** It has only partitions and queues that chose their replicas: a controller keeps nothing else in it. */
  readonly isDedicated: boolean
  /** Confirms that no other node has taken the group over, for answers that follow no write. */
  readonly ownership: Ownership
  /** Another node may own it by now: nothing more can be stored, so finalizers need not try. */
  isLost(): boolean
  /** Whether it is the first of this node's groups, which serves the clients that need no particular one. */
  isFirst(): boolean
  /** Called before the scope closes and before unfinished writes fail: the moment to end the group's connections. */
  onLeave(listener: () => void): void
  /** Absent if the group never moves. */
  readonly handover?: Handover
  /** Runs the effect once all controllers have activated the group. */
  afterActivation(effect: Effect.Effect<void, never, Scope>): Effect.Effect<void, never, Scope>
  /** Gives later controllers this group's instance of a service. */
  provide<I, S>(tag: Context.Key<I, S>, service: S): void
  /** Has the state go with partitions that move between groups. Absent where none can. */
  carry?(name: string, state: PartitionState): void
}

/** Within it `ShardEngines` is the group's namespace, and `NodeTransport` connects groups. */
export type GroupController<A, E, R> = (group: ActiveGroup) => Effect.Effect<A, E, R | Scope>

/** What a controller has made, for each group that is active now. */
export interface Activations<A> {
  get(groupId: number | undefined): A | undefined
  /** The node's first group comes first. */
  all(): ReadonlyArray<A>
}

/** The clients of a protocol that any broker can serve equally well. */
export interface RedirectableClients {
  /** All connections of the protocol to this node. */
  connections(): number
  /** Where clients reach this node. `nodeHost` is where other nodes do. */
  addresses(nodeHost: string): ReadonlyArray<NodeAddress>
  /** Disconnects up to `count` clients, and refers them to another node's addresses. Returns how many it has disconnected. */
  redirect(count: number, addresses: ReadonlyArray<NodeAddress>): number
}

export interface LoadBalancer {
  /** Asks all brokers. */
  readonly measure: Effect.Effect<{
    /** Bytes per second by group id; undefined if a broker has not reported. */
    readonly traffic: ReadonlyMap<number, number> | undefined
    /** Empty if connections need not be spread. */
    readonly connections: ReadonlyArray<ConnectionShare>
  }>
  /** Begins to spread connections in the background, once no group is moving. */
  readonly spreadConnections: Effect.Effect<void>
  /** Until the scope closes. A node has one such protocol. */
  registerClients(clients: RedirectableClients): Effect.Effect<void, never, Scope>
}

/** A node that has lost its quorum steps down: it serves no clients until it reaches the cluster again. */
export interface StepDown {
  isActive(): boolean
  /** Returns a function that removes the listener. */
  onBegin(listener: () => void): () => void
}

/** This node's copy of a replicated group. Its shards hold only committed records, and must not be written. */
export interface ReplicaView {
  /** The index of the last entry of the journal that the shards have. */
  appliedIndex(): number
  /** Whether this node is the primary, and the other node's replica is in sync with it. */
  isFollowedBy(nodeId: number): boolean
  /** Opens the shard if the replica has it. */
  open(engine: string, id: ShardId): Effect.Effect<void, StorageError>
  /**
   * Returns undefined if the shard is not open or the replica is incomplete. `incarnation` is equal on all replicas, and differs between
   * shards that have had the same name.
   */
  copyOf(engine: string, id: ShardId): { readonly shard: Shard; readonly incarnation: string } | undefined
}

export interface ShardGroupsService {
  /** Controllers are activated in the order of their registration, and closed in reverse. */
  register<A, E, R>(controller: GroupController<A, E, R>): Effect.Effect<Activations<A>, E, R | Scope>
  /** Begins to activate groups, and waits a bounded time until they serve. When the scope closes they are handed to other replicas. */
  readonly start: Effect.Effect<void, never, Scope>
  /** Connects to shard groups in the name of this node, so that the links do not depend on the groups that it owns. */
  readonly endpoint?: Pick<NodeTransportService, "nodeId" | "connect">
  /** In an orderly stop, runs the effect before any group is handed over. The effect must limit its own duration. */
  beforeStop(effect: Effect.Effect<void>): void
  /** Of the groups whose primary this node is. */
  progress(): ReadonlyArray<GroupProgress>
  /** Returns undefined if this node has no replica of the group. */
  replicaOf(groupId: number): ReplicaView | undefined
  /** Absent if the adapter never steps down. Protocols follow it through `listenForClients`. */
  readonly stepDown?: StepDown
  /** Absent if the adapter does not measure load. */
  readonly balancer?: LoadBalancer
  /** The groups of which this node counts as a replica, although its copy is being rebuilt. */
  readonly incomplete?: Effect.Effect<ReadonlyArray<number>>
  /**
   * Until the scope closes, pauses the commits of each journal that has its primary here and a replica on one of these nodes. Waits briefly
   * for those replicas to catch up, so that their backups contain every acknowledged write.
   */
  pauseCommits(nodeIds: ReadonlyArray<number>): Effect.Effect<ReadonlyArray<PausedGroup>, never, Scope>
}

export class ShardGroups extends Context.Service<ShardGroups, ShardGroupsService>()("@effectmq/cluster/ShardGroups") {}

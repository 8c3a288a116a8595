/**
 * The port through which a protocol keeps state: it registers a controller, which is activated for each shard group that this node owns. Losing the
 * group closes the controller's scope. Start, drain, balance and failover are all that one act.
 *
 * Adapter: `MovingGroups.layer`. Where none is provided, the node has one group that never moves, over its engines as they are.
 */
import type { Image } from "@effectmq/metadata/core/Image"
import { servingGroupOf, sharesPartitions } from "@effectmq/metadata/core/Placement"
import { NodeTransport } from "@effectmq/network/NodeTransport"
import type { GroupProgress } from "@effectmq/schemas/admin/ShardGroups"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { Scope } from "effect/Scope"

/** What a controller keeps of a partition outside its records, and must go with it to another group. */
export interface PartitionState {
  /** Nothing is appended to the partition any more. undefined: there is nothing. */
  save(topic: Topic, partition: number): Effect.Effect<Uint8Array | undefined, { readonly message: string }>
  /** Replaces, durably, what the group has. The partition is not served here meanwhile. */
  load(topic: Topic, partition: number, state: Uint8Array | undefined): Effect.Effect<void, { readonly message: string }>
}

/** One activation of a group on this node. */
export interface ActiveGroup {
  readonly groupId: number
  /** Higher than that of every other node that has owned it. */
  readonly epoch: number
  /** It has only partitions and queues that chose their replicas: a controller keeps nothing else in it. */
  readonly isDedicated: boolean
  /** Another node may own it by now: nothing more can be stored, so finalizers need not try. */
  isLost(): boolean
  /** Whether it is the first of this node's groups, which serves the clients that need no particular one. */
  isFirst(): boolean
  /** Called before the scope closes and before unfinished writes fail: the moment to end the group's connections. */
  onLeave(listener: () => void): void
  /** Runs the effect once all controllers have activated the group. */
  afterActivation(effect: Effect.Effect<void, never, Scope>): Effect.Effect<void, never, Scope>
  /** Gives later controllers this group's instance of a service. */
  provide<I, S>(tag: Context.Tag<I, S>, service: S): void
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

export interface ShardGroupsService {
  /** Controllers are activated in the order of their registration, and closed in reverse. */
  register<A, E, R>(controller: GroupController<A, E, R>): Effect.Effect<Activations<A>, E, R | Scope>
  /** Begins to activate groups, and waits a bounded time until they serve. When the scope closes they are handed to other replicas. */
  readonly start: Effect.Effect<void, never, Scope>
  /** Of the groups whose primary this node is. */
  progress(): ReadonlyArray<GroupProgress>
}

export class ShardGroups extends Context.Tag("@effectmq/cluster/ShardGroups")<ShardGroups, ShardGroupsService>() {}

const provided = Effect.map(Effect.serviceOption(ShardGroups), Option.getOrUndefined)

/** Whether groups come and go on this node. */
export const areMoving: Effect.Effect<boolean> = Effect.map(provided, (groups) => groups !== undefined)

/** `nodeId`: the number of a node alone, where the caller knows it. */
export const register = <A, E, R>(
  controller: GroupController<A, E, R>,
  nodeId = 0
): Effect.Effect<Activations<A>, E, R | Scope> =>
  Effect.gen(function* () {
    const groups = yield* provided
    if (groups !== undefined) return yield* groups.register(controller)
    const groupId = Option.getOrUndefined(yield* Effect.serviceOption(NodeTransport))?.nodeId ?? nodeId
    const only = yield* controller({
      groupId,
      epoch: 0,
      isDedicated: false,
      isLost: () => false,
      isFirst: () => true,
      onLeave: () => {},
      afterActivation: (effect) => effect,
      provide: () => {}
    })
    const all = [only]
    return { get: (id) => (id === groupId ? only : undefined), all: () => all }
  })

/** A service of which each group has an instance. Controllers get their group's; everybody else gets what `ofNode` makes of all. */
export const perGroup = <I, S, E, R>(
  tag: Context.Tag<I, S>,
  make: GroupController<S, E, R>,
  ofNode: (instances: Activations<S>) => S
): Effect.Effect<S, E, R | Scope> =>
  Effect.gen(function* () {
    const instances = yield* register((group) => Effect.tap(make(group), (service) => group.provide(tag, service)))
    return (yield* areMoving) ? ofNode(instances) : (instances.all()[0] as S)
  })

/** Of the group that has the partition, if that is active here. */
export const ofPartition = <A>(
  activations: Activations<A>,
  image: Image,
  topic: Pick<Topic, "copies" | "owners">,
  partition: number
): A | undefined => (sharesPartitions(image) ? activations.get(servingGroupOf(image, topic, partition)) : activations.all()[0])

export const firstOf = <A>(activations: Activations<A>): Effect.Effect<A, StorageError> =>
  Effect.suspend(() => {
    const [first] = activations.all()
    return first === undefined
      ? Effect.fail(new StorageError({ reason: "not-owner", message: "this node owns no shard group now" }))
      : Effect.succeed(first)
  })

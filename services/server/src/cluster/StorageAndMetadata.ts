/**
 * Starts a node's storage and then its metadata. If the storage is damaged, the order is reversed, because the metadata say what to do:
 *
 * - If every group that the node stores has another replica, the node starts and gets the damaged data back from the others.
 * - Otherwise the start stops and names the file, since the node has the only copy of some data.
 */
import type { NodeState } from "@effectmq/admin/NodeState"
import type { SharedStores } from "@effectmq/cluster/sharedStores/SharedStores"
import type { ClusterControl } from "@effectmq/metadata/ClusterControl"
import type { Controller } from "@effectmq/metadata/Controller"
import { soleReplicasOf } from "@effectmq/metadata/core/placement/Groups"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { Meters } from "@effectmq/metrics/Meters"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Schedule from "effect/Schedule"
import * as Cluster from "./Cluster.js"
import { announceDamage, groupsWithoutSoundCopy } from "./soundCopies.js"
import * as Storage from "../storage/Storage.js"

const refuseFor = (groupIds: ReadonlyArray<number>, problem: string): Effect.Effect<void, StorageError> =>
  groupIds.length === 0
    ? Effect.void
    : Effect.fail(definiteError({ reason: "corrupt", message: `${problem} of shard group ${groupIds.join(", ")}` }))

const requireOtherReplicas = (nodeId: number, damage: StorageError) =>
  Effect.gen(function* () {
    yield* Effect.logError(`the storage of this node is damaged: ${damage.message}`)
    const image = yield* Effect.interruptible(Effect.retry((yield* Metadata).sync, Schedule.spaced(200)))
    yield* refuseFor(soleReplicasOf(image, nodeId), `${damage.message}. No other node has a replica`)
  })

const requireSoundCopies = (nodeId: number, engine: "file" | "rocksdb", damage: StorageError) =>
  Effect.gen(function* () {
    const image = yield* announceDamage(nodeId, engine).pipe(
      Effect.retry({ schedule: Schedule.spaced(200), while: ({ _tag }) => _tag === "MetadataUnavailable" }),
      Effect.mapError(({ message }) => definiteError({ reason: "corrupt", message: `${damage.message}. ${message}` })),
      Effect.interruptible
    )
    yield* refuseFor(groupsWithoutSoundCopy(image, nodeId), `${damage.message}. No other node has a sound replica`)
  })

/** An engine that cannot say what it stores counts as empty, which is the careful answer. */
const hasShards = (storage: Context.Context<ShardEngines>): Effect.Effect<boolean> =>
  Effect.findFirst(
    Context.get(storage, ShardEngines).all.filter(({ isShared }) => isShared !== true),
    ({ list }) => Effect.match(list, { onSuccess: (ids) => ids.length > 0, onFailure: () => false })
  ).pipe(Effect.map(Option.isSome))

/** Looking at a segment's file takes about 30 µs, or a read of the disk after a reboot. */
const segmentsCheckedAtStartMax = 1000

/** Why the metadata or the connections between nodes do not start. */
export type ClusterStartError = Layer.Error<ReturnType<typeof Cluster.layer>>

export const layer = (
  live: Live<Settings>,
  shared: SharedStores
): Layer.Layer<ShardEngines | Metadata | Controller | ClusterControl, StorageError | ClusterStartError, Meters | NodeState> => {
  const settings = live.current
  const nodeId = settings["node.id"]
  // Damaged shards are not an empty data directory. A lost Raft store is rebuilt first, and the damaged files are then kept aside.
  const afterDamage = (damage: StorageError) =>
    Effect.gen(function* () {
      yield* requireOtherReplicas(nodeId, damage)
      const context = yield* Effect.context<Metadata | Controller>()
      return Storage.layer(live, shared, {
        isReplicated: true,
        requireSoundCopies: (engine, found) => Effect.provide(requireSoundCopies(nodeId, engine, found), context)
      })
    }).pipe(Layer.unwrap, Layer.provideMerge(Cluster.layer(settings, { keepsShards: true })))
  const above = (storage: Context.Context<ShardEngines>) =>
    Layer.provideMerge(
      Layer.unwrap(Effect.map(hasShards(storage), (keepsShards) => Cluster.layer(settings, { keepsShards }))),
      Layer.succeedContext(storage)
    )
  // Only damage that is found while the engines open is repaired here.
  return Layer.fromBuildMemo((memoMap, scope) => {
    const build = Layer.buildWithMemoMap(memoMap, scope)
    return Effect.matchEffect(build(Storage.layer(live, shared, { segmentsCheckedAtStartMax })), {
      onSuccess: (storage) => build(above(storage)),
      onFailure: (error) =>
        error.reason === "corrupt" && settings["cluster.nodes"].length > 0 ? build(afterDamage(error)) : Effect.fail(error)
    })
  })
}

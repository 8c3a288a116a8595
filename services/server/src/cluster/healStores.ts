/**
 * Acts on damage that the scrub finds in the Raft store or in RocksDB. Neither can be repaired while it is open, so the node restarts as soon as
 * other nodes have sound copies and can do without it. Its start then sets the store aside and rebuilds it.
 */
import { NodeState } from "@effectmq/admin/NodeState"
import { ClusterControl } from "@effectmq/metadata/ClusterControl"
import type { Controller } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { markDamaged } from "@effectmq/storage/engines/rocks/DamagedRocks"
import * as Effect from "effect/Effect"
import { otherNodesOf } from "./Cluster.js"
import { rocksDirectory } from "../storage/Storage.js"
import {
  announceDamage,
  damagedStoresOf,
  groupsWithoutSoundCopy,
  hasSoundMajority,
  isInSyncEverywhere,
  mayRestart,
  withdrawDamage
} from "./soundCopies.js"

/** Called after each pass of the scrub over the Raft store (`metadata`) or an engine, with the damage that the pass has found, if any. */
export type AfterScrub = (store: string, damage: string | undefined) => Effect.Effect<void>

/** The metadata may still list a replica as in sync for a moment after it has given up its copy. */
const settleMs = 5_000

export const healStores = (settings: Settings) =>
  Effect.gen(function* () {
    const nodeId = settings["node.id"]
    const [metadata, control, state] = yield* Effect.all([Metadata, ClusterControl, NodeState])
    const context = yield* Effect.context<Metadata | Controller>()
    const damaged = new Set<string>()
    const isAnnounced = () => damagedStoresOf(metadata.image(), nodeId).length > 0

    const withdrawOnceRebuilt = Effect.gen(function* () {
      const isRebuilt = () => damaged.size === 0 && isInSyncEverywhere(metadata.image(), nodeId)
      const wasRebuilt = isRebuilt()
      yield* Effect.sleep(settleMs)
      if (wasRebuilt && isRebuilt()) yield* Effect.ignore(withdrawDamage(nodeId))
    }).pipe(Effect.provide(context))
    if (isAnnounced()) yield* Effect.forkScoped(Effect.interruptible(Effect.repeat(withdrawOnceRebuilt, { while: isAnnounced })))

    const obstacleTo = (store: "metadata" | "rocksdb") =>
      Effect.gen(function* () {
        const image = yield* announceDamage(nodeId, store)
        if (store === "rocksdb") {
          const groupIds = groupsWithoutSoundCopy(image, nodeId)
          if (groupIds.length > 0) return `no other node has a sound replica of shard group ${groupIds.join(", ")}`
        } else if (!hasSoundMajority(image, yield* control.status, nodeId)) return "the other sound voters are not a majority"
        return mayRestart(image, nodeId) ? undefined : "some of its shard groups would lose their quorum"
      })

    const heal = (store: "metadata" | "rocksdb", damage: string) =>
      Effect.gen(function* () {
        const obstacle = yield* obstacleTo(store)
        if (obstacle !== undefined) return yield* Effect.fail({ message: obstacle })
        if (store === "rocksdb") yield* Effect.tryPromise(() => markDamaged(rocksDirectory(settings), damage))
        if (state.restart === undefined) return yield* Effect.fail({ message: "restart the node" })
        state.restart(
          `its ${store === "rocksdb" ? "RocksDB database" : "Raft store"} is damaged, and is rebuilt from other nodes`
        )
      }).pipe(
        Effect.catch(({ message }) => Effect.logWarning(`the damaged store is not rebuilt yet: ${message}`)),
        Effect.provide(context)
      )

    const afterScrub: AfterScrub = (store, damage) =>
      Effect.suspend(() => {
        if (store !== "metadata" && store !== "rocksdb") return Effect.void
        const isAlone = store === "metadata" ? otherNodesOf(settings).length === 0 : settings["cluster.nodes"].length === 0
        if (isAlone) return Effect.void
        if (damage !== undefined) {
          damaged.add(store)
          return heal(store, damage)
        }
        damaged.delete(store)
        return isAnnounced() ? withdrawOnceRebuilt : Effect.void
      })
    return afterScrub
  })

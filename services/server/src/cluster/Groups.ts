/**
 * Shard groups as the settings say. A node that has always been alone has one that never moves, and loads nothing for it.
 */
import { hostname } from "node:os"
import type { NodeState } from "@effectmq/admin/NodeState"
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import type { SharedStores } from "@effectmq/cluster/sharedStores/SharedStores"
import type { ClusterControl } from "@effectmq/metadata/ClusterControl"
import type { Controller } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { Meters } from "@effectmq/metrics/Meters"
import { hasSomeRoles } from "@effectmq/schemas/config/ClusterNodes"
import { liveOf, type Options } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Machine from "../Machine.js"
import { OtherProcesses } from "../processes/OtherProcesses.js"
import { processStep } from "../processes/ProcessPart.js"

export const layer = (
  settings: Settings,
  stores: SharedStores,
  live: Options<Settings> = settings
): Layer.Layer<never, StorageError, Metadata | Controller | ClusterControl | NodeState | ShardEngines | Meters> =>
  Layer.unwrap(
    Effect.gen(function* () {
      if (settings["cluster.nodes"].length === 0 && (yield* Metadata).image().groupsById.size === 0) return Layer.empty
      const MovingGroups = yield* Machine.load(() => import("@effectmq/cluster/MovingGroups"))
      const nodeId = settings["node.id"]
      const isProcess = settings["cluster.observer"] && nodeId > processStep
      const isFounder = hasSomeRoles(settings) || (!settings["cluster.join"] && settings["cluster.nodes"].length >= 3)
      const { retirement } = yield* OtherProcesses
      const groups = MovingGroups.layer({
        nodeId,
        host: settings["node.host"] ?? hostname(),
        rack: settings["node.rack"],
        processOf: isProcess ? nodeId % processStep : undefined,
        isRetiring: retirement !== undefined,
        replicas: isFounder ? settings["cluster.replicas"] : 1,
        groups: isProcess ? 1 : settings["cluster.groupsPerNode"],
        rebuildAfterMs: settings["cluster.rebuildAfterSeconds"] * 1000,
        stopTimeoutMs: settings["cluster.stopTimeoutSeconds"] * 1000,
        stores,
        balance: liveOf(live).map((now) => ({
          isAutomatic: now["cluster.balance.auto"],
          intervalMs: now["cluster.balance.intervalSeconds"] * 1000,
          connectionsPerSecond: now["cluster.balance.connectionsPerSecond"]
        }))
      })
      if (retirement === undefined) return groups
      const { retiring } = yield* Machine.load(() => import("./retiring.js"))
      return retiring(groups, settings, retirement)
    })
  )

export const started: Layer.Layer<never> = Layer.effectDiscard(
  Effect.flatMap(ClusterContext, ({ groups }) => groups?.start ?? Effect.void)
)

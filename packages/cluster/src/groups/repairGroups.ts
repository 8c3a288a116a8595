/**
 * Starts the repair of this node's replicas when its engines report damage, and tries again with growing pauses while no sound copy is online.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import { msUntilTick } from "@effectmq/runtime/clock/Ticks"
import { repairReplica } from "@effectmq/journal/repair/repairReplica"
import { groupOf } from "@effectmq/metadata/core/placement/Groups"
import { repairChannel } from "@effectmq/schemas/journal/RepairMessage"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import type { LocalGroup } from "./LocalGroup.js"
import type { PrimaryEpochHost } from "./PrimaryEpoch.js"

const lookMs = 500
const pauseMsMax = 16_000

const hasDamage = (engines: ReadonlyArray<ShardEngineService>): boolean =>
  engines.some((engine) => (engine.damage?.().length ?? 0) > 0)

/** Returns whether all damage of the group is repaired. */
const repairGroup = async (host: PrimaryEpochHost, groupId: number, { replica }: LocalGroup): Promise<boolean> => {
  const group = groupOf(host.metadata.image(), groupId)
  if (group === undefined || !hasDamage(replica.options.engines)) return true
  const others = [...new Set([...group.replicas, ...group.target])].filter((nodeId) => nodeId !== host.nodeId)
  const connect = host.connect(repairChannel)
  const [problem] = await repairReplica({ groupId, replica, others, connect }).catch((cause) => [String(cause)])
  if (problem !== undefined) replica.options.warn(problem)
  return problem === undefined
}

export const repairGroups = (
  host: PrimaryEpochHost,
  engines: ReadonlyArray<ShardEngineService>,
  locals: ReadonlyMap<number, LocalGroup>
) =>
  Effect.acquireRelease(
    Effect.sync(() => {
      let failures = 0
      const look = async () => {
        let isRepaired = true
        for (const [groupId, local] of hasDamage(engines) ? locals : []) {
          if (!host.isStopping() && !(await repairGroup(host, groupId, local))) isRepaired = false
        }
        failures = isRepaired ? 0 : failures + 1
        const pauseMs = isRepaired ? msUntilTick(lookMs) : backoffMs({ firstMs: lookMs, maxMs: pauseMsMax }, failures)
        if (!isClosed) timer = setTimeout(look, pauseMs)
      }
      let isClosed = false
      let timer = setTimeout(look, lookMs)
      return () => {
        isClosed = true
        clearTimeout(timer)
      }
    }),
    (close) => Effect.sync(close)
  )

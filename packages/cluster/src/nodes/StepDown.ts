/**
 * Notices that this node has lost its quorum, and tells the protocols to send their clients away. Clients that know other addresses then move to
 * the majority. The node keeps its shard groups, so nothing has to be loaded again if it turns out that no other node has taken them over.
 *
 * A node whose links lose large packets steps down too, once the leader no longer accepts its heartbeats.
 *
 * Time is counted in ticks, so that a pause of the process does not count as time without a quorum.
 */
import { machineOf } from "@effectmq/metadata/core/placement/Groups"
import { isCutOff } from "@effectmq/metadata/views/catchUp"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { repeatOnTicks } from "@effectmq/runtime/clock/Ticks"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { mustStepDown, workingNodesOf } from "./core/mustStepDown.js"
import type { StepDown } from "../ShardGroupsPort.js"

const tickMs = 500
/** This is several times as long as an election. */
const patienceTicks = 12
const probeTicks = 4

/** `probe` resolves with true if that node answers. */
export const watchQuorum = (
  metadata: MetadataService,
  nodeId: number,
  probe: (nodeId: number) => Promise<boolean>
): Effect.Effect<StepDown, never, Scope> =>
  Effect.gen(function* () {
    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    const listeners = new Set<() => void>()
    const reachedAtTick = new Map<number, number>()
    const probing = new Set<number>()
    let ticks = 0
    let cutOffTicks = 0
    let isolatedTicks = 0
    let isDown = false
    const isIsolated = () => metadata.mayBeFenced() && metadata.health?.isCutOffFrom(workingNodesOf(metadata.image())) === true

    const probeOthers = (): void => {
      const image = metadata.image()
      for (const other of workingNodesOf(image)) {
        if (other === machineOf(image, nodeId) || probing.has(other)) continue
        probing.add(other)
        void probe(other).then((isReached) => {
          probing.delete(other)
          if (isReached) reachedAtTick.set(other, ticks)
        })
      }
    }

    const shouldBeDown = (): boolean => {
      if (isolatedTicks >= patienceTicks) return mustStepDown(metadata.image(), nodeId, new Set())
      if (cutOffTicks < patienceTicks) return false
      const reached = [...reachedAtTick].flatMap(([other, tick]) => (ticks - tick < patienceTicks ? [other] : []))
      return mustStepDown(metadata.image(), nodeId, new Set(reached))
    }

    yield* repeatOnTicks(tickMs, () => {
      ticks++
      cutOffTicks = isCutOff(metadata) ? cutOffTicks + 1 : 0
      isolatedTicks = isIsolated() ? isolatedTicks + 1 : 0
      if (cutOffTicks > 0 && cutOffTicks % probeTicks === 0) probeOthers()
      if (shouldBeDown() === isDown) return
      isDown = !isDown
      if (!isDown) return void runFork(Effect.logInfo("this node reaches its cluster again, and accepts clients"))
      const log = metadata.isRemoved() ? Effect.logInfo : Effect.logWarning
      runFork(log("this node has lost its quorum; it disconnects its clients and accepts no new ones"))
      for (const listener of listeners) listener()
    })

    return {
      // The readiness check follows the metadata directly, so clients must not have to wait for the next tick.
      isActive: () => isDown && (metadata.isStale() || isIsolated()),
      onBegin: (listener) => {
        listeners.add(listener)
        return () => void listeners.delete(listener)
      }
    }
  })

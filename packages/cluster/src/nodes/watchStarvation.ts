/**
 * Tells whether this node was fenced and is still short of processor time. Such a node declines the groups that would move back to it: it would be
 * fenced again while it loads them, and their clients would wait each time. It still takes a group whose owner has failed.
 */
import type { MetadataService } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"

const tickMs = 100
const lateMsMax = 400
/** After so many punctual ticks in a row the node has recovered. */
const calmTicks = 5

/** `isRunning`: a fence from before the start of this process says nothing about its load. */
export const watchStarvation = (
  metadata: Pick<MetadataService, "onChange">,
  nodeId: number,
  isRunning: () => boolean
): Effect.Effect<() => boolean, never, Scope> =>
  Effect.gen(function* () {
    let timer: NodeJS.Timeout | undefined
    const wait = (ticksLeft: number): void => {
      const dueMs = performance.now() + tickMs
      clearTimeout(timer)
      timer =
        ticksLeft === 0
          ? undefined
          : setTimeout(() => wait(performance.now() - dueMs > lateMsMax ? calmTicks : ticksLeft - 1), tickMs)
    }
    const stop = metadata.onChange(({ events = [] }) => {
      const isOwnFence = events.some(
        (event) => (event._tag === "NodeFenced" || event._tag === "NodeUnfenced") && event.nodeId === nodeId
      )
      if (isOwnFence && isRunning()) wait(calmTicks)
    })
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        stop()
        clearTimeout(timer)
      })
    )
    return () => timer !== undefined
  })

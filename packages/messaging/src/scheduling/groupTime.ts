/**
 * Time for the state of a shard group. Its timers end with the group's scope, so that nothing of a group that has moved away retries, expires or fires here.
 */
import { areMoving } from "@effectmq/cluster/ShardGroups"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { Time } from "@effectmq/runtime/clock/Time"

/** The same time, whose timers end with the scope. */
export const scopedTime = (time: Time): Effect.Effect<Time, never, Scope> =>
  Effect.gen(function* () {
    let timers: Set<() => void> | undefined = new Set()
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        for (const stop of timers ?? []) stop()
        timers = undefined
      })
    )
    return {
      nowMs: () => time.nowMs(),
      uptimeMs: () => time.uptimeMs(),
      afterTick: (task) => time.afterTick(task),
      after: (delayMs, task) => {
        if (timers === undefined) return () => {}
        const stop = time.after(delayMs, () => {
          timers?.delete(stop)
          task()
        })
        timers.add(stop)
        return () => {
          timers?.delete(stop)
          stop()
        }
      }
    }
  })

export const groupTime = (time: Time): Effect.Effect<Time, never, Scope> =>
  Effect.flatMap(areMoving, (isMoving) => (isMoving ? scopedTime(time) : Effect.succeed(time)))

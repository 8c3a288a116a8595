/**
 * A node whose disk hangs is not ready and has an alarm, whether or not it belongs to a cluster.
 */
import { NodeState } from "@effectmq/admin/NodeState"
import { Alarms } from "@effectmq/metrics/Alarms"
import { Ticker } from "@effectmq/runtime/clock/Ticks"
import { Disk } from "@effectmq/storage/disk/Disk"
import { DiskWatchdog, watchdogTickMs } from "@effectmq/storage/disk/DiskWatchdog"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"

export const watchHangingDisk = (directory: string): Effect.Effect<void, never, Alarms | Disk | NodeState | Scope> =>
  Effect.gen(function* () {
    const [alarms, disk, state] = yield* Effect.all([Alarms, Disk, NodeState])
    if (disk.oldestCall === undefined) return
    const watchdog = new DiskWatchdog(() => [disk.oldestCall?.(directory)])
    // On the host's timers, because a disk also hangs while a test clock stands still.
    const ticker = new Ticker(watchdogTickMs, () => watchdog.tick()).unref()
    yield* Effect.addFinalizer(() => Effect.sync(() => ticker.stop()))
    const problem = (): string | undefined => {
      watchdog.check()
      const call = watchdog.hangingCall
      return call && `the disk hangs: a call to ${call.action} ${call.path} has not returned for more than 15 s`
    }
    state.faults.push(problem)
    yield* alarms.watch({ name: "storage-hangs", check: problem })
  })

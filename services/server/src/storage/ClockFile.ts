/**
 * Carries the node's time over a restart in the file `witness/clock`, and raises the alarm `clock-wrong`.
 *
 * If the machine has not been restarted, its uptime tells exactly how long the node was stopped, so any jump of the clock is noticed. Otherwise
 * a jump forward cannot be told from a long stop, and the node only waits a short while for the clock to be corrected.
 */
import { uptime } from "node:os"
import { Alarms } from "@effectmq/metrics/Alarms"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { repeatOnTicks } from "@effectmq/runtime/clock/Ticks"
import type { ClockState } from "@effectmq/runtime/clock/AgreedClock"
import { nodeClock } from "@effectmq/runtime/clock/NodeClock"
import { Disk, type DiskService, readFully, readWhole, replaceWhole } from "@effectmq/storage/disk/Disk"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Machine from "../Machine.js"
import { witnessPath } from "./Storage.js"

const Boot = Schema.Struct({ id: Schema.String, uptimeMs: Schema.Finite })
type Boot = typeof Boot.Type

const StoredClock = Schema.Struct({
  trustedMs: Schema.Finite,
  isAgreed: Schema.Boolean,
  graceLeftMs: Schema.optional(Schema.Finite),
  boot: Schema.optional(Boot)
})

/** After a restart of the machine, a stop that seems longer than this may be a clock that came up wrong. */
const usualStopMsMax = 24 * 3_600_000
/** NTP corrects such a clock within minutes. */
const longStopGraceMs = 3_600_000
const checkMs = 500
const saveMs = 600_000
/** A disk that hangs must not keep the node from stopping. */
const lastSaveMsMax = 2_000

/** The state to continue from, or undefined if the host's clock is plausible. */
export const stateAfterStop = (
  stored: typeof StoredClock.Type,
  boot: Boot | undefined,
  wallMs: number
): ClockState | undefined => {
  const { graceLeftMs, isAgreed, trustedMs } = stored
  if (boot !== undefined && stored.boot?.id === boot.id && stored.boot.uptimeMs <= boot.uptimeMs)
    return { trustedMs: trustedMs + boot.uptimeMs - stored.boot.uptimeMs, isAgreed, graceLeftMs }
  if (wallMs < trustedMs || graceLeftMs !== undefined) return { trustedMs, isAgreed: false, graceLeftMs }
  return wallMs - trustedMs > usualStopMsMax ? { trustedMs, isAgreed: false, graceLeftMs: longStopGraceMs } : undefined
}

/** It includes the time for which the machine has slept. */
const machineUptimeMs = (): number => Math.round(uptime() * 1000)

/** Linux gives each start of the machine an id. Other systems have no such file. */
const readBootId = (disk: DiskService): Effect.Effect<string | undefined> =>
  Effect.tryPromise(async () => {
    const file = disk.open("/proc/sys/kernel/random/boot_id", "read")
    const bytes = Buffer.alloc(36)
    const count = await readFully(disk, file, bytes, 0).finally(() => disk.close(file))
    return bytes.toString("latin1", 0, count) || undefined
  }).pipe(Effect.orElseSucceed(() => undefined))

export const layer = (live: Live<Settings>): Layer.Layer<never, never, Alarms> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const disk = yield* Disk
      const clock = yield* nodeClock
      const isReal = (yield* Machine.Machine).isSimulated !== true
      const path = witnessPath(live.current, "clock")
      const bootId = isReal ? yield* readBootId(disk) : undefined
      const boot = () => (bootId === undefined ? undefined : { id: bootId, uptimeMs: machineUptimeMs() })
      const text = yield* Effect.promise(() => readWhole(disk, path).then(String, () => ""))
      const stored = Schema.decodeUnknownOption(Schema.fromJsonString(StoredClock))(text)

      const release = clock.use()
      const setGrace = (settings: Settings) => void (clock.graceMs = settings["node.clockGraceMinutes"] * 60_000)
      const stopSettings = live.onChange(setGrace)
      setGrace(live.current)
      if (isReal) clock.countSleepBy(machineUptimeMs)
      const resumed = Option.isSome(stored) ? stateAfterStop(stored.value, boot(), yield* Clock.currentTimeMillis) : undefined
      if (resumed !== undefined) clock.resume(resumed)

      let saved: { readonly kind: string; readonly atMs: number } | undefined
      let saving = Promise.resolve()
      const save = (isForced: boolean): void => {
        if (!clock.isKnown) return
        const state = clock.state()
        const kind = `${state.isAgreed} ${state.graceLeftMs === undefined}`
        if (!isForced && saved?.kind === kind && Math.abs(state.trustedMs - saved.atMs) < saveMs) return
        saved = { kind, atMs: state.trustedMs }
        const json = JSON.stringify({ ...state, boot: boot() })
        // A disk that takes no writes has an alarm of its own, and the previous file still serves.
        saving = saving.then(() => replaceWhole(disk, path, json)).catch(() => undefined)
      }
      yield* Effect.addFinalizer(() =>
        Effect.promise(() => {
          save(true)
          stopSettings()
          release()
          return saving
        }).pipe(Effect.interruptible, Effect.timeoutOption(lastSaveMsMax))
      )
      yield* repeatOnTicks(checkMs, () => save(false))
      yield* (yield* Alarms).watch({ name: "clock-wrong", check: () => clock.problem() })
    })
  ).pipe(Layer.provide(Machine.disk))

import * as NodeState from "@effectmq/admin/NodeState"
import { type AlarmRule, Alarms, layerNone } from "@effectmq/metrics/Alarms"
import { Disk, type DiskCall } from "@effectmq/storage/disk/Disk"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { watchHangingDisk } from "../src/alarms/watchHangingDisk.js"

it("makes a node unready and raises an alarm while one disk call hangs, but not while calls are only slow", () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance", "Date"] })
  onTestFinished(() => void vi.useRealTimers())
  let call: DiskCall | undefined
  const disk = Object.assign(new SimulatedDisk(() => 0), { oldestCall: () => call })
  const rules: Array<AlarmRule> = []
  const test = Effect.gen(function* () {
    const state = yield* NodeState.NodeState
    const alarms = { ...(yield* Alarms), watch: (rule: AlarmRule) => Effect.sync(() => void rules.push(rule)) }
    yield* Effect.provideService(watchHangingDisk("/data"), Alarms, alarms)
    const problems = () => [NodeState.faultOf(state), rules[0].check(false)]
    for (let calls = 0; calls < 5; calls++) {
      call = { action: "sync", path: "/data/log" }
      vi.advanceTimersByTime(10_000)
      expect(problems()).toEqual([undefined, undefined])
    }
    vi.advanceTimersByTime(11_000)
    expect(problems()).toEqual(Array(2).fill(expect.stringContaining("sync /data/log")))
    call = undefined
    expect(problems()).toEqual([undefined, undefined])
  })
  Effect.runSync(test.pipe(Effect.scoped, Effect.provideService(Disk, disk), Effect.provide([NodeState.layer, layerNone])))
})

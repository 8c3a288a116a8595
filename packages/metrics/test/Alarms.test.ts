import * as Alarms from "@effectmq/metrics/Alarms"
import * as HeapWatch from "@effectmq/metrics/process/HeapWatch"
import * as Meters from "@effectmq/metrics/PrometheusMeters"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"

const layer = Alarms.layer({ intervalMs: 1000 }).pipe(Layer.provideMerge(Meters.layerMemory))

describe("Alarms", () => {
  it.effect("a threshold raises above its high mark and clears only below its low mark", () =>
    Effect.gen(function* () {
      const alarms = yield* Alarms.Alarms
      let value = 0
      const seen: Array<string> = []
      alarms.onChange((alarm) => seen.push(alarm.clearedAtMs === undefined ? "raised" : "cleared"))
      yield* alarms.watch(
        Alarms.thresholdRule({ name: "memory", read: () => value, high: 90, low: 70, describe: (value) => `${value} %` })
      )
      for (const next of [50, 95, 80, 92, 60]) {
        value = next
        yield* TestClock.adjust("1 seconds")
      }
      expect(seen).toEqual(["raised", "cleared"])
      expect(alarms.active()).toEqual([])
      expect(alarms.history()).toMatchObject([{ name: "memory", message: "92 %" }])
    }).pipe(Effect.provide(layer))
  )

  it.effect("a nearly full heap raises memory-high without a rule, and only that alarm is cleared with it", () => {
    const heap = HeapWatch.make()
    return Effect.gen(function* () {
      const alarms = yield* Alarms.Alarms
      const activeAt = (percent: number) => {
        heap.collected({ liveBytes: percent, limitBytes: 100 })
        return Effect.map(TestClock.adjust("1 seconds"), () => alarms.active().map(({ name }) => name))
      }
      expect([yield* activeAt(79), yield* activeAt(85), yield* activeAt(69)]).toEqual([[], ["memory-high"], []])
      yield* alarms.raise("memory-high", "as the program sees it")
      expect(yield* activeAt(10)).toEqual(["memory-high"])
      expect([yield* activeAt(85), yield* activeAt(10)]).toEqual([["memory-high"], ["memory-high"]])
      yield* alarms.clear("memory-high")
      expect(yield* activeAt(85)).toEqual(["memory-high"])
      yield* alarms.raise("memory-high", "as the program sees it")
      expect(yield* activeAt(10)).toEqual(["memory-high"])
    }).pipe(Effect.provide(layer), Effect.provideService(HeapWatch.HeapWatch, heap))
  })

  it.effect("raising again changes the words, not the alarm", () =>
    Effect.gen(function* () {
      const alarms = yield* Alarms.Alarms
      yield* alarms.raise("storage", "no space")
      yield* alarms.raise("storage", "still no space")
      expect(alarms.active()).toMatchObject([{ name: "storage", message: "still no space" }])
      yield* alarms.clear("storage")
      yield* alarms.clear("storage")
      expect(alarms.history()).toHaveLength(1)
    }).pipe(Effect.provide(layer))
  )
})

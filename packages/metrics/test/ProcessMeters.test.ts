import { expect, it } from "@effect/vitest"
import { jobSteps } from "@effectmq/runtime/scheduler/Scheduler"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import { jobNamesMax } from "../src/process/JobTimes.js"
import { Meters } from "../src/Meters.js"
import * as ProcessMeters from "../src/process/ProcessMeters.js"
import * as PrometheusMeters from "../src/PrometheusMeters.js"

it.live("ProcessMeters reads the process", () =>
  Effect.gen(function* () {
    const meters = yield* Meters
    const value = (name: string) => meters.snapshot().get(name) ?? Number.NaN
    expect(value("effectmq_process_resident_memory_bytes")).toBeGreaterThan(1e6)
    expect(value("effectmq_process_heap_used_bytes")).toBeGreaterThan(1e5)
    expect(value("effectmq_process_cpu_seconds_total")).toBeGreaterThan(0)
    const delay = 'effectmq_event_loop_delay_seconds{statistic="max"}'
    yield* Effect.sleep(2).pipe(Effect.repeat({ until: () => value(delay) > 0 }))
    expect(value('effectmq_event_loop_delay_seconds{statistic="p50"}')).toBeLessThanOrEqual(value(delay))
    const collections = () =>
      [...meters.snapshot()].reduce((sum, [name, count]) => (name.includes("pause_seconds_count") ? sum + count : sum), 0)
    yield* Effect.sync(() => Array.from({ length: 100_000 }, (_, i) => ({ i }))).pipe(
      Effect.andThen(Effect.sleep(1)),
      Effect.repeat({ until: () => collections() > 0 })
    )
  }).pipe(
    Effect.provide(ProcessMeters.layer({ windowMs: 20, resolutionMs: 1 }).pipe(Layer.provideMerge(PrometheusMeters.layerMemory)))
  )
)

it.effect("ProcessMeters names the jobs with the longest steps of the last window, however many names there are", () =>
  Effect.gen(function* () {
    const meters = yield* Meters
    const series = () => [...meters.snapshot()].filter(([name]) => name.startsWith("effectmq_job_step_seconds"))
    for (const ms of [300_000, 200_000]) jobSteps.publish({ name: "slow", ms })
    for (let at = 0; at < jobNamesMax; at++) jobSteps.publish({ name: `job-${at}`, ms: 2 })
    jobSteps.publish({ name: "late", ms: 100_000 })
    yield* TestClock.adjust(10_000)
    expect(ProcessMeters.longestJobStep(meters)).toEqual({ name: "slow", ms: 300_000 })
    expect(series()).toHaveLength(20)
    expect(Object.fromEntries(series())).toMatchObject({
      'effectmq_job_step_seconds{name="slow",statistic="max"}': 300,
      'effectmq_job_step_seconds{name="slow",statistic="sum"}': 500,
      'effectmq_job_step_seconds{name="other",statistic="max"}': 100
    })
    yield* TestClock.adjust(10_000)
    expect(ProcessMeters.longestJobStep(meters)?.name).not.toBe("slow")
  }).pipe(Effect.provide(ProcessMeters.layer().pipe(Layer.provideMerge(PrometheusMeters.layerMemory))))
)

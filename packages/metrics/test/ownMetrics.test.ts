import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Metric from "effect/Metric"
import { userNamesMax } from "../src/core/MeterTable.js"
import { Meters } from "../src/Meters.js"
import { MetricsExporter } from "../src/MetricsExporter.js"
import * as PrometheusMeters from "../src/PrometheusMeters.js"

const layer = Layer.provideMerge(
  PrometheusMeters.layer({ seriesPerNameMax: 2 }),
  Layer.sync(Metric.MetricRegistry, () => new Map())
)

const scraped = Effect.gen(function* () {
  const warnings: Array<string> = []
  const logger = Logger.layer([Logger.make(({ message }) => warnings.push(String(message)))])
  const text = yield* Effect.provide((yield* MetricsExporter).scrape(), logger)
  return { series: text.split("\n").filter((line) => /^\w/.test(line)), warnings }
})

it.effect("exports Effect's metrics under their own names, within the limit and without duplicates", () =>
  Effect.gen(function* () {
    ;(yield* Meters).gauge("effectmq_sessions", "Sessions.", () => 7)
    yield* Metric.update(Metric.gauge("effectmq_sessions"), 1)
    for (const site of ["a", "b", "c"]) {
      yield* Metric.update(Metric.counter("orders.seen", { attributes: { site } }), 2)
      yield* Metric.update(Metric.frequency("colours"), site)
    }
    yield* Metric.update(Metric.gauge("orders_seen"), 9)
    const { series, warnings } = yield* scraped
    expect(series).toEqual([
      "effectmq_sessions 7",
      'orders_seen{site="a"} 2',
      'orders_seen{site="b"} 2',
      'colours{key="a"} 1',
      'colours{key="b"} 1'
    ])
    expect(warnings).toHaveLength(3)
    expect((yield* scraped).warnings).toEqual([])
  }).pipe(Effect.provide(layer))
)

it.effect("a mistake in a user's meter omits the series, and does not throw", () =>
  Effect.gen(function* () {
    const meters = yield* Meters
    for (const site of ["a", "b", "c"]) meters.counter("orders.seen", "", { site }).value++
    meters.counter("orders.seen", "", { other: "label" }).value++
    meters.histogram("order_seconds", "", []).observe(1)
    const { series, warnings } = yield* scraped
    expect(series).toEqual(['orders_seen{site="a"} 1', 'orders_seen{site="b"} 1'])
    expect(warnings).toEqual([
      expect.stringContaining("metrics.seriesPerNameMax"),
      expect.stringContaining("has the labels site"),
      expect.stringContaining("needs buckets")
    ])
  }).pipe(Effect.provide(layer))
)

it.effect("limits the names of a user's metrics, and the values of a frequency with labels", () =>
  Effect.gen(function* () {
    const meters = yield* Meters
    for (const site of ["a", "b"])
      for (const colour of ["red", "blue"]) yield* Metric.update(Metric.frequency("colours", { attributes: { site } }), colour)
    for (let device = 0; device < 2 * userNamesMax; device++) {
      meters.counter(`meter_${device}`, "").value++
      yield* Metric.update(Metric.counter(`metric_${device}`), 1)
    }
    const { series } = yield* scraped
    const counts = ["colours", "meter_", "metric_"].map((name) => series.filter((line) => line.startsWith(name)).length)
    expect(counts).toEqual([2, userNamesMax, userNamesMax - 1])
  }).pipe(Effect.provide(layer))
)

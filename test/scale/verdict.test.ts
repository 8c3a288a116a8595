/** How the benchmarks turn runs into the words of docs/benchmarks.md and the README. */
import { readFileSync } from "node:fs"
import { expect, it } from "vitest"
import { plotFileOf, ratePlotOf } from "../bench/ratePlots.mjs"
import { compare, extremesOf, figureOf, outcomesOf } from "../bench/verdict.mjs"

const rate = { words: ["faster", "slower"] } as const
const time = { isLower: true, words: ["lower", "higher"] } as const

it("shows the median and the range", () => {
  expect(figureOf([3000, 1000, 1500])).toBe("1,500 (1,000 to 3,000)")
  expect(figureOf([])).toBe("-")
})

it("calls a ratio level when the ranges overlap or the medians are close", () => {
  expect(compare([100, 150, 160], [90, 95, 101], rate).text).toBe("level, median 1.6x faster")
  expect(compare([90, 95, 101], [100, 150, 160], rate).text).toBe("level, median **1.6x slower**")
  expect(compare([103, 103, 103], [100, 100, 100], rate).text).toBe("level")
  expect(compare([102, 150, 160], [90, 100, 101], rate).text).toBe("1.5x faster")
})

it("marks a loss, whether more or less is better", () => {
  expect(compare([50, 51], [100, 102], rate).text).toBe("**2.0x slower**")
  expect(compare([50, 51], [100, 102], time).text).toBe("2.0x lower")
  expect(compare([100, 102], [50, 51], time).text).toBe("**2.0x higher**")
})

it("puts the worst case beside the best", () => {
  const named = (name: string, ours: number) => ({ name, ...compare([ours], [100], rate) })
  expect(extremesOf([named("plain", 100), named("TLS", 80), named("fan-out", 2500)])).toBe(
    "at best 25x faster (fan-out), at worst **1.3x slower** (TLS)"
  )
})

it("claims no win in the README if the ranges overlap", () => {
  const named = (name: string, ...ours: Array<number>) => ({ name, ...compare(ours, [100], rate) })
  const rowOf = (...comparisons: Array<ReturnType<typeof named>>) => outcomesOf(comparisons).join(" | ")
  expect(rowOf(named("noisy", 90, 230, 300), named("TLS", 50))).toBe(
    "0 | 1 | 1 | level, median 2.3x faster (noisy) | **2.0x slower** (TLS)"
  )
  expect(rowOf(named("small", 300), named("large", 150))).toBe("2 | 0 | 0 | 3.0x faster (small) | 1.5x faster (large)")
})

it.for(["mqtt", "kafka", "amqp", "rocketmq", "replicas"])("the plot of %s shows the figures of its table", (section) => {
  expect(ratePlotOf(section)).toContain(">EffectMQ<")
  expect(readFileSync(plotFileOf(section), "utf8")).toBe(ratePlotOf(section))
})

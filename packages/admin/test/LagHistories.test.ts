import { expect, it } from "vitest"
import { LagHistories, summedWithHistories } from "../src/monitoring/LagHistories.js"

const historyOf = (lagsByTime: Readonly<Record<number, number>>, nowMs: number) => {
  const histories = new LagHistories()
  for (const [atMs, lag] of Object.entries(lagsByTime)) histories.record([["t/a", { lag, lagSeconds: lag }]], Number(atMs))
  return histories.of("t", "a", nowMs)
}

it("adds the samples of nodes that sample at different times", () => {
  const answers = [historyOf({ 100: 1, 10100: 2 }, 19_990), historyOf({ 4000: 10, 9000: 20 }, 20_010), { samples: [] }]
  expect(summedWithHistories(() => undefined).sum?.(answers)).toEqual({
    samples: [
      { atMs: 5000, lag: 11, lagSeconds: 10 },
      { atMs: 10_000, lag: 21, lagSeconds: 20 },
      { atMs: 15_000, lag: 22, lagSeconds: 20 }
    ]
  })
})

it("keeps half an hour of at most 500 jobs, and forgets a removed job", () => {
  expect(historyOf({ 0: 1, 5000: 2, 7200000: 3 }, 7_200_000).samples.map(({ lag }) => lag)).toEqual([...Array(359).fill(2), 3])
  const histories = new LagHistories()
  histories.record(
    Array.from({ length: 501 }, (_, index) => [`t/${index}`, { lag: 1 }]),
    0
  )
  expect(["499", "500"].map((name) => histories.of("t", name, 0).samples.length)).toEqual([1, 0])
  histories.record([], 5000)
  expect(histories.of("t", "0", 5000).samples).toEqual([])
})

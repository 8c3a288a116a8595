import { expect, it } from "vitest"
import {
  attemptsPerConnection,
  ConnectionSpread,
  firstBatch,
  planSpread,
  type Redirection,
  roundsWithoutArrivalsMax
} from "../src/placement/core/ConnectionSpread.js"

const batchMax = 200

/** Node ids are the indexes of `counts`. A client reconnects to `destination` after `delay` more rounds. */
const run = (counts: Array<number>, destination: (redirection: Redirection, client: number) => number, delay = 0) => {
  const spread = new ConnectionSpread(new Map(counts.entries()))
  const arrivals: Array<Array<number>> = Array.from({ length: delay }, () => [])
  let [disconnected, largest] = [0, 0]
  for (;;) {
    const round = spread.next(new Map(counts.entries()), batchMax)
    if (typeof round === "string") {
      for (const nodeId of arrivals.flat()) counts[nodeId]++
      return { end: round, counts, disconnected, largest }
    }
    arrivals.push(round.flatMap((one) => Array.from({ length: one.count }, () => destination(one, disconnected++))))
    for (const { count, from } of round) {
      counts[from] -= count
      largest = Math.max(largest, count)
      spread.disconnected(count)
    }
    for (const nodeId of arrivals.shift() ?? []) counts[nodeId]++
  }
}

it.each([0, 3])(
  "fills a new node with clients that follow the reference %i rounds later, and moves no more than its share",
  (delay) => {
    const { counts, disconnected, end, largest } = run([10_000, 10_000, 10_000, 0], ({ to }) => to, delay)
    expect([end, largest]).toEqual(["even", batchMax])
    expect(counts[3]).toBeGreaterThanOrEqual(6750)
    expect(disconnected).toBeLessThanOrEqual(7500)
  }
)

it("fills the hundredth node, although each other node has little to give", () => {
  expect(run([...Array(99).fill(1000), 0], ({ to }) => to).counts[99]).toBeGreaterThanOrEqual(891)
})

it("makes progress behind a round-robin load balancer, within its budget", () => {
  const { counts, disconnected } = run([10_000, 10_000, 10_000, 0], (_, client) => client % 4)
  expect(counts[3]).toBeGreaterThan(5000)
  expect(disconnected).toBeLessThanOrEqual(attemptsPerConnection * 7500)
})

it("soon stops if clients come back to the same node", () => {
  const { disconnected, end } = run([10_000, 0], ({ from }) => from)
  expect([end, disconnected]).toEqual(["stalled", firstBatch * roundsWithoutArrivalsMax])
})

it("leaves small differences alone", () => {
  for (const counts of [[], [7], [20, 0], [1000, 1000, 880]]) {
    expect(planSpread(new Map(counts.entries()))).toEqual([])
    expect(run(counts, ({ to }) => to).disconnected).toBe(0)
  }
})

/**
 * Raft groups under a seeded scheduler, with faults; see `cluster/ClusterSimulation`. The seeds run as `npm run sim` runs them.
 */
import { describe, expect, it } from "vitest"
import { sized } from "../support/Full.js"
import { simulateCluster } from "./cluster/ClusterSimulation.js"
import { expectSeedsToPass, runSimulation } from "./runSimulation.js"

const seeds = sized({ test: 20, full: 600 })

describe("a Raft group", () => {
  it("keeps what it promises under faults, and goes on when they stop", {
    timeout: sized({ test: 900_000, full: 1_800_000 })
  }, async () => {
    const { sum } = await expectSeedsToPass("cluster", seeds)
    for (const name of ["operations", "unknown", "committed", "elections", "starts"]) expect(sum(name)).toBeGreaterThan(seeds)
  })

  it("does the same again for the same seed, here and in the bundle", async () => {
    const [first, second] = [await simulateCluster(3), await simulateCluster(3)]
    expect(second).toEqual(first)
    const { ran } = await runSimulation("--suite", "cluster", "--seed", "3")
    expect(ran[0]?.traceHash).toBe(first.traceHash)
  })
})

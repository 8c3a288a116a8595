/**
 * Clusters as the server composes them under a seeded scheduler, with faults; see `metadata/MetadataSimulation`. The seeds run as
 * `npm run sim` runs them.
 */
import { describe, expect, it } from "vitest"
import { isFull, sized } from "../support/Full.js"
import { simulateMetadata } from "./metadata/MetadataSimulation.js"
import { expectSeedsToPass, runSimulation } from "./runSimulation.js"

const seeds = sized({ test: 3, full: 60 })

describe("the metadata of a cluster", () => {
  it("keep what they promise under faults, and go on when they stop", {
    timeout: sized({ test: 900_000, full: 1_800_000 })
  }, async () => {
    const { sum } = await expectSeedsToPass("metadata", seeds)
    for (const name of ["operations", "refused", "committed", "elections", "starts"])
      expect(sum(name), name).toBeGreaterThan(seeds)
  })

  it.runIf(isFull)("do the same again for the same seed, here and in the bundle", async () => {
    const [first, second] = [await simulateMetadata(2), await simulateMetadata(2)]
    expect(second).toEqual(first)
    const { ran } = await runSimulation("--suite", "metadata", "--seed", "2")
    expect(ran[0]?.traceHash).toBe(first.traceHash)
  })
})

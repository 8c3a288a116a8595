/**
 * Two clusters of the server, one of which mirrors the other, under faults; see `MirrorSimulation` of packages/testing.
 */
import { expect, it } from "vitest"
import { isFull, sized } from "../support/Full.js"
import { expectSeedsToPass } from "./runSimulation.js"

const seeds = sized({ test: 2, full: 60 })

it("a mirror has every record of its source at the same offset, and a failover leaves a prefix", {
  timeout: sized({ test: 300_000, full: 3_600_000 })
}, async () => {
  const { sum } = await expectSeedsToPass("mirror", seeds)
  expect(sum("offsets compared")).toBeGreaterThan(200 * seeds)
  for (const name of ["deleted prefixes", "transactions aborted"]) expect(sum(name), name).toBeGreaterThan(0)
  for (const name of ["compacted tails that were followed", "restores that were found"])
    expect(sum(name), name).toBeGreaterThan(0)
  if (isFull)
    for (const name of ["compacted offsets", "partitions with transactions aborted by a failover"])
      expect(sum(name), name).toBeGreaterThan(0)
})

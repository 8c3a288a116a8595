/**
 * A replicated shard group under faults; see `journal/JournalSimulation`.
 */
import { expect, it } from "vitest"
import { sized } from "../support/Full.js"
import { simulateJournal } from "./journal/JournalSimulation.js"
import { expectSeedsToPass } from "./runSimulation.js"

const seeds = sized({ test: 6, full: 500 })

it("what was acknowledged is in every later epoch, writes go on after faults, and the replicas agree", {
  timeout: 1_800_000
}, async () => {
  const { sum } = await expectSeedsToPass("journal", seeds)
  expect(sum("epochs")).toBeGreaterThan(5 * seeds)
})

it("a lone replica is in sync again after a change of replicas was called off", async () => {
  expect((await simulateJournal(3681)).faults).toEqual([])
})

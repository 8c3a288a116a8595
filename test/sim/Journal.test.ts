/**
 * A replicated shard group under faults; see `journal/JournalSimulation`.
 */
import { expect, it } from "vitest"
import { sized } from "../support/Full.js"
import { simulateJournal } from "./journal/JournalSimulation.js"

const seeds = Array.from({ length: sized({ test: 6, full: 500 }) }, (_, index) => index + 1)

it("what was acknowledged is in every later epoch, writes go on after faults, and the replicas agree", {
  timeout: 1_800_000
}, async () => {
  let epochs = 0
  for (const seed of seeds) {
    const { faults, stats } = await simulateJournal(seed)
    expect(faults, `npm run sim -- --suite journal --seed ${seed}`).toEqual([])
    epochs += stats.epochs
  }
  expect(epochs).toBeGreaterThan(5 * seeds.length)
})

it("a lone replica is in sync again after a change of replicas was called off", async () => {
  expect((await simulateJournal(3681)).faults).toEqual([])
})

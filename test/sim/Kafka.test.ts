/**
 * Kafka clients against a broker that crashes; see `kafka/KafkaSimulation`.
 */
import { expect, it } from "vitest"
import { sized } from "../support/Full.js"
import { simulateKafka } from "./kafka/KafkaSimulation.js"
import { expectSeedsToPass } from "./runSimulation.js"

const seeds = Array.from({ length: 4 }, (_, index) => index + 1)

it("no record that a Kafka client wrote is lost, there twice or out of order, and no transaction is torn, hangs or is read after its abort", async () => {
  let acknowledged = 0
  let crashes = 0
  const totals: Record<string, number> = {}
  for (const seed of seeds) {
    const { faults, stats, trace } = await simulateKafka(seed)
    expect(faults, `npm run sim -- --suite kafka --seed ${seed}\n${trace.slice(-20).join("\n")}`).toEqual([])
    acknowledged += stats.acknowledged
    crashes += stats.crashes
    for (const [name, count] of Object.entries(stats)) totals[name] = (totals[name] ?? 0) + count
  }
  expect(acknowledged).toBeGreaterThan(100)
  expect(crashes).toBeGreaterThan(10)
  for (const name of ["transactions committed", "transactions aborted", "late ends", "late batches", "compacted ranges read"]) {
    expect(totals[name], name).toBeGreaterThan(0)
  }
})

it("transactions hold in a cluster", { timeout: sized({ test: 900_000, full: 1_800_000 }) }, async () => {
  const { ran } = await expectSeedsToPass("transactions", sized({ test: 1, full: 30 }))
  for (const { seed, stats } of ran) expect(Object.keys(stats), `seed ${seed}`).toContain("transactions committed")
})

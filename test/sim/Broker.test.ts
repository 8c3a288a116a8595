/**
 * Three to five brokers with clients on each of them, under faults; see `broker/BrokerSimulation`.
 */
import { expect, it } from "vitest"
import { sized } from "../support/Full.js"
import { simulateBroker } from "./broker/BrokerSimulation.js"
import { expectSeedsToPass } from "./runSimulation.js"

const seeds = sized({ test: 2, full: 100 })

/**
 * In seed 10 a publisher waits for a node that comes back without its subscriber. In 47 and 98 a persistent session leaves or joins a filter
 * while a message waits for its node. In 357 a node learns in one step that it was fenced and is back. In 30 the grant of a client id arrives
 * after its owner has given the id to another node.
 */
const regressionSeeds = [10, 30, 47, 98, 357].filter((seed) => seed > seeds)

it("a cluster is one broker to its clients: nothing is missed, comes twice at QoS 2, or out of order", {
  timeout: 1_800_000
}, async () => {
  const { sum } = await expectSeedsToPass("broker", seeds)
  let arrived = sum("arrived")
  let troubles = sum("faults")
  let aimed = sum("aimed")
  for (const seed of regressionSeeds) {
    const { faults, stats, trace } = await simulateBroker(seed)
    expect(faults, `npm run sim -- --suite broker --seed ${seed}\n${trace.slice(-20).join("\n")}`).toEqual([])
    arrived += stats.arrived
    troubles += stats.faults
    aimed += stats.aimed
  }
  const count = seeds + regressionSeeds.length
  expect(arrived).toBeGreaterThan(100 * count)
  expect(aimed).toBeGreaterThan(0)
  expect(troubles).toBeGreaterThan(count)
})

// A property test: with your interceptor in every node, no acknowledged message is lost, whatever crashes or is cut off.
import * as Interceptor from "effectmq/messaging/Interceptor"
import * as Presets from "effectmq/server/Presets"
import { simulateCluster } from "effectmq/testing/ClusterSimulation"
import { scenarios } from "effectmq/testing/Scenario"
import * as fc from "fast-check"
import { expect, it } from "vitest"

let seen = 0
const counter = Interceptor.layer({
  name: "counter",
  intercept: ({ messages }) => {
    for (const _ of messages) seen++
  }
})

it("loses nothing under faults", { timeout: 600_000 }, async () => {
  const property = fc.property(scenarios, async (scenario) => {
    const { violations } = await simulateCluster(Presets.simulated({ interceptors: [counter] }), scenario)
    expect(violations).toEqual([])
  })
  await fc.assert(property, { numRuns: 2, seed: 1 })
  expect(seen).toBeGreaterThan(0)
})

import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import { scenarios } from "@effectmq/testing/Scenario"
import * as fc from "fast-check"
import { server } from "./server.example.js"

export const check = (numRuns: number, seed: number) =>
  fc.assert(
    fc.property(scenarios, async (scenario) => {
      const { violations, trace } = await simulateCluster(server, scenario)
      if (violations.length > 0) throw new Error([...trace.slice(-50), ...violations].join("\n"))
    }),
    { numRuns, seed }
  )

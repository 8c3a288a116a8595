/**
 * `ClusterSimulation` of the server, by seed.
 */
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import { scenarioOf } from "@effectmq/testing/Scenario"
import { server } from "./server.example.js"

export const simulateServer = async (seed: number) => {
  const { counts, simulatedMs, violations, ...traced } = await simulateCluster(server, scenarioOf(seed))
  return { seed, faults: violations, ...traced, stats: { ...counts, simulatedMs } }
}

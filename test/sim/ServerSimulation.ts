/**
 * `ClusterSimulation` of the server, by seed.
 */
import { type Protocol, simulateCluster } from "@effectmq/testing/ClusterSimulation"
import { scenarioOf } from "@effectmq/testing/Scenario"
import { server } from "./server.example.js"

export const simulateServer = async (seed: number, protocols?: ReadonlyArray<Protocol>) => {
  const { counts, simulatedMs, violations, ...traced } = await simulateCluster(server, scenarioOf(seed), { protocols })
  return { seed, faults: violations, ...traced, stats: { ...counts, simulatedMs } }
}

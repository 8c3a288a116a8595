/**
 * `ClusterSimulation` of the server, by seed. Every fourth seed, from 2 on, also runs real client libraries with faults of their own.
 * Every tenth seed, from 9 on, has a large cluster. In every eighth, from 3 on, all disks fill up after the other faults.
 */
import { type Protocol, simulateCluster } from "@effectmq/testing/ClusterSimulation"
import { mirrorScenarioOf, simulateMirror } from "@effectmq/testing/MirrorSimulation"
import { type Scenario, scenarioOf } from "@effectmq/testing/Scenario"
import { server } from "./server.example.js"

/** Three voters, and further nodes that follow the metadata. */
export const nodesOf = (count: number): Scenario["nodes"] =>
  Array.from({ length: count }, (_, index) => (index < 3 ? ["meta", "journal", "broker"] : ["journal", "broker"]))

export const serverScenarioOf = (seed: number): Scenario => {
  const scenario = seed % 10 === 9 ? scenarioOf(seed, nodesOf(seed % 20 === 9 ? 9 : 7)) : scenarioOf(seed)
  if (seed % 8 !== 3) return scenario
  return { ...scenario, faults: [...scenario.faults, { kind: "fillDisks", afterMs: 1000, durationMs: 0, node: 0 }] }
}

/** One node is cut off and then another is paused, each for long enough that its groups fail over while clients still ask it. */
export const formerOwnerScenarioOf = (seed: number): Scenario => ({
  seed,
  nodes: nodesOf(3),
  faults: [
    { kind: "isolate", node: seed, afterMs: 3_000, durationMs: 12_000 },
    { kind: "pause", node: seed + 1, afterMs: 16_000, durationMs: 7_000 }
  ]
})

export const simulateServer = async (seed: number, only?: ReadonlyArray<Protocol>, scenario = serverScenarioOf(seed)) => {
  const acknowledged: Record<string, number> = {}
  const onAcknowledged = (name: string) => {
    acknowledged[`acknowledged to ${name}`] = (acknowledged[`acknowledged to ${name}`] ?? 0) + 1
  }
  const hasRealClients = only === undefined && seed % 4 === 2
  const application = hasRealClients ? (await import("./realClients.js")).realClients({ onAcknowledged }) : undefined
  const options = { application, protocols: only ?? (["mqtt", "kafka", "amqp", "hops"] as const) }
  const { counts, simulatedMs, violations, ...traced } = await simulateCluster(server, scenario, options)
  return { seed, faults: violations, ...traced, stats: { ...counts, ...acknowledged, simulatedMs } }
}

export const simulateMirrorOfServer = async (seed: number) => {
  const { counts, simulatedMs, violations, ...traced } = await simulateMirror(server, mirrorScenarioOf(seed))
  return { seed, faults: violations, ...traced, stats: { ...counts, simulatedMs } }
}

/**
 * `ClusterSimulation` of the server, by seed. Every fourth seed, from 2 on, also runs real client libraries with faults of their own.
 * Every tenth seed, from 9 on, has a large cluster. In every eighth, from 3 on, all disks fill up after the other faults.
 * Every eighth, from 5 on, also has topics in a bucket, and faults that are aimed at their merges.
 */
import * as Presets from "@effectmq/server/Presets"
import { type Protocol, simulateCluster } from "@effectmq/testing/ClusterSimulation"
import { mirrorScenarioOf, simulateMirror } from "@effectmq/testing/MirrorSimulation"
import { type Fault, type Scenario, plannedScenarioOf, scenarioOf } from "@effectmq/testing/Scenario"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import type { Composition } from "@effectmq/testing/SimulatedMachine"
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

/** Of four seeds, the first has one node, the second has three, and the others have three with planned operations. */
export const consumerScenarioOf = (seed: number): Scenario => {
  if (seed % 4 < 2) return { seed, nodes: nodesOf(seed % 4 === 0 ? 1 : 3), faults: [], warmUpMs: 10_000 }
  const random = new SeededRandom(seed, 33)
  const operations = Array.from({ length: random.int(2, 3) }, () => ({
    kind: random.pick(["restart", "restart", "drain", "balance"] as const),
    node: random.int(0, 2),
    durationMs: random.pick([20, 500, 3000])
  }))
  return { seed, nodes: nodesOf(3), faults: [], operations }
}

/** Of three seeds, the first has one node, the second has three, and the third adds the usual faults. */
export const ledgerScenarioOf = (seed: number): Scenario =>
  seed % 3 === 0 ? scenarioOf(seed, nodesOf(3)) : { seed, nodes: nodesOf(seed % 3 === 1 ? 1 : 3), faults: [], warmUpMs: 35_000 }

export const rackScenarioOf = (seed: number): Scenario => scenarioOf(seed, nodesOf(seed % 3 === 0 ? 5 : 3))

/** Inserts a crash and a pause during merges, and an outage of the bucket. The longer pauses outlast a takeover. */
const withBucketFaults = (scenario: Scenario): Scenario => {
  const random = new SeededRandom(scenario.seed, 31)
  const faults = [...scenario.faults]
  const insert = (fault: Pick<Fault, "kind" | "durationMs" | "at">) =>
    faults.splice(random.int(0, faults.length), 0, { ...fault, afterMs: 2_500, node: random.int(0, scenario.nodes.length - 1) })
  insert({ kind: "kill", at: "merging", durationMs: random.pick([20, 3_000, 7_000]) })
  insert({ kind: "pause", at: "merging", durationMs: random.pick([3_000, 7_000, 12_000]) })
  insert({ kind: "bucketOutage", at: "merging", durationMs: random.pick([500, 7_000, 18_000]) })
  return { ...scenario, faults }
}

/** The simulated machine provides the bucket, so its address is never used. */
const serverWithBucket = (seed: number): Composition =>
  Presets.simulated({
    settings: {
      "storage.s3.bucket": "simulated",
      "storage.s3.endpoint": "http://bucket.invalid",
      "storage.s3.gatherMs": 50,
      "storage.tier.store": "s3",
      "storage.tier.shared": new SeededRandom(seed, 32).chance(0.7),
      "storage.tier.allTopics": false,
      "storage.tier.afterSeconds": 2,
      "storage.tier.localSeconds": 0
    }
  })

export const simulateServer = async (seed: number, only?: ReadonlyArray<Protocol>, scenario = serverScenarioOf(seed)) => {
  const acknowledged: Record<string, number> = {}
  const onAcknowledged = (name: string) => {
    acknowledged[`acknowledged to ${name}`] = (acknowledged[`acknowledged to ${name}`] ?? 0) + 1
  }
  const hasRealClients = only === undefined && seed % 4 === 2
  const application = hasRealClients ? (await import("./realClients.js")).realClients({ onAcknowledged }) : undefined
  const usual: ReadonlyArray<Protocol> = ["mqtt", "kafka", "amqp", "hops"]
  const protocols = only ?? (seed % 8 === 5 ? [...usual, "s3" as const] : usual)
  const { counts, simulatedMs, violations, ...traced } = await (protocols.includes("s3")
    ? simulateCluster(serverWithBucket(seed), withBucketFaults(scenario), { application, protocols, lowersThresholds: true })
    : simulateCluster(server, scenario, { application, protocols, lowersThresholds: true }))
  return { seed, faults: violations, ...traced, stats: { ...counts, ...acknowledged, simulatedMs } }
}

/** Kafka's consumers are spread over three racks, and fetch from followers. */
export const simulateRacks = async (seed: number) => {
  const clientRacks = ["a", "b", "c"]
  const inRacks: Composition = (machine, node) =>
    Presets.simulated({ settings: { "kafka.fetchFromFollowers": true, "node.rack": clientRacks[node.nodeId % 3] } })(
      machine,
      node
    )
  const options = { protocols: ["kafka", "transactions"], clientRacks, lowersThresholds: true } as const
  const { counts, simulatedMs, violations, ...traced } = await simulateCluster(inRacks, rackScenarioOf(seed), options)
  return { seed, faults: violations, ...traced, stats: { ...counts, simulatedMs } }
}

/** Other suites have the long runs and the large clusters. */
const smallMemoryScenarioOf = (seed: number): Scenario => {
  const nodes = Array.from({ length: 3 }, () => ["meta", "journal", "broker"] as const)
  if (seed % 2 === 0) return { seed, nodes, faults: [], operations: plannedScenarioOf(seed).operations?.slice(0, 2) ?? [] }
  const faults = scenarioOf(seed, nodes).faults.slice(0, 3)
  return { seed, nodes, faults: faults.map((fault) => ({ ...fault, durationMs: Math.min(fault.durationMs, 3000) })) }
}

/** The nodes have a few mebibytes for messages and state. Odd seeds have faults, and even seeds have planned operations. Every fourth seed has a bucket. */
export const simulateSmallMemory = async (seed: number) => {
  const [protocols, workingBytes] = [["mqtt", "kafka", "amqp", "hops"], 2 * 1024 * 1024] as const
  const { counts, simulatedMs, violations, ...traced } = await (seed % 4 !== 3
    ? simulateCluster(server, smallMemoryScenarioOf(seed), { protocols, workingBytes })
    : simulateCluster(serverWithBucket(seed), smallMemoryScenarioOf(seed), {
        protocols: [...protocols, "s3"],
        workingBytes: 2 * workingBytes
      }))
  return { seed, faults: violations, ...traced, stats: { ...counts, simulatedMs } }
}

export const simulateConsumers = async (seed: number) => {
  const composition = Presets.simulated({ settings: { "rocketmq.enabled": true, "cluster.groupsPerNode": seed % 8 < 4 ? 1 : 2 } })
  const { counts, simulatedMs, violations, ...traced } = await simulateCluster(composition, consumerScenarioOf(seed), {
    protocols: ["consumers", "fleet"]
  })
  return { seed, faults: violations, ...traced, stats: { ...counts, simulatedMs } }
}

/** The fleet alone, under the usual faults, so that the owners of its filters fail. */
export const simulateFleet = async (seed: number) => {
  const composition = Presets.simulated({ settings: { "cluster.groupsPerNode": seed % 2 === 0 ? 1 : 2 } })
  const { counts, simulatedMs, violations, ...traced } = await simulateCluster(composition, scenarioOf(seed, nodesOf(3)), {
    protocols: ["fleet"]
  })
  return { seed, faults: violations, ...traced, stats: { ...counts, simulatedMs } }
}

export const simulateLedger = async (seed: number) => {
  const composition = Presets.simulated({ settings: { "auth.allowAnonymous": true } })
  const { counts, simulatedMs, violations, ...traced } = await simulateCluster(composition, ledgerScenarioOf(seed), {
    protocols: ["ledger"]
  })
  return { seed, faults: violations, ...traced, stats: { ...counts, simulatedMs } }
}

export const simulateMirrorOfServer = async (seed: number) => {
  const { counts, simulatedMs, violations, ...traced } = await simulateMirror(server, mirrorScenarioOf(seed))
  return { seed, faults: violations, ...traced, stats: { ...counts, simulatedMs } }
}

/**
 * The simulations, each a function from a seed to what happened.
 */
import { mirrorScenarioOf } from "@effectmq/testing/MirrorSimulation"
import { simulateJournal } from "./journal/JournalSimulation.js"
import process from "node:process"
import { plannedScenarioOf, scenarioOf } from "@effectmq/testing/Scenario"
import { planOf as planOfCluster } from "./cluster/ClusterPlan.js"
import { simulateCluster } from "./cluster/ClusterSimulation.js"
import { planOf as planOfMetadata } from "./metadata/MetadataPlan.js"
import { simulateMetadata } from "./metadata/MetadataSimulation.js"
import { simulateBroker } from "./broker/BrokerSimulation.js"
import { simulateKafka } from "./kafka/KafkaSimulation.js"
import { simulateQueue } from "./queues/QueueSimulation.js"
import {
  consumerScenarioOf,
  formerOwnerScenarioOf,
  ledgerScenarioOf,
  rackScenarioOf,
  serverScenarioOf,
  simulateConsumers,
  simulateFleet,
  simulateLedger,
  simulateRacks,
  simulateServer,
  simulateSmallMemory,
  simulateMirrorOfServer
} from "./ServerSimulation.js"
import { simulate } from "./Simulation.js"
import type { SuiteName } from "./suiteNames.js"

export interface Ran {
  readonly seed: number
  /** Empty where everything held. */
  readonly faults: ReadonlyArray<string>
  readonly trace: ReadonlyArray<string>
  readonly traceHash: string
  readonly simulatedMs: number
  readonly cpuSeconds: number
  /** By the wall clock, ms since 1970. */
  readonly begunAtMs: number
  readonly endedAtMs: number
  readonly stats: Readonly<Record<string, unknown>>
}

type Outcome = Omit<Ran, "simulatedMs" | "cpuSeconds" | "begunAtMs" | "endedAtMs" | "stats"> & {
  readonly stats: { readonly simulatedMs: number }
}

export const suites = {
  /** A cluster as the server composes it, with clients of all protocols. */
  server: simulateServer,
  /** The same with only planned operations, which clients of running nodes must not notice. Every fourth seed adds Kafka and internal hops. */
  planned: (seed: number) =>
    simulateServer(seed, seed % 4 === 0 ? ["residents", "kafka", "hops"] : ["residents"], plannedScenarioOf(seed)),
  /** Consumers that join, stall and leave: on one node, on three, and on three with planned moves. */
  consumers: simulateConsumers,
  /** Devices that get a command right after each SUBACK, while the owners of their filters fail. */
  fleet: simulateFleet,
  /** Messages that pass rules, connectors, bindings and delays while users, quotas, destinations and jobs change. */
  ledger: simulateLedger,
  /** A broker that crashes. */
  node: simulate,
  /** The same with Kafka clients. */
  kafka: simulateKafka,
  /** The server's cluster with transactional Kafka clients. */
  transactions: (seed: number) => simulateServer(seed, ["transactions"]),
  /** The server's cluster, whose former owners are still asked by Kafka and AMQP clients. */
  owners: (seed: number) => simulateServer(seed, ["kafka", "amqp"], formerOwnerScenarioOf(seed)),
  /** The server's cluster with only the clients of topics in a bucket. */
  s3: (seed: number) => simulateServer(seed, ["s3"], scenarioOf(seed)),
  /** The server's cluster with Kafka consumers that fetch from followers. */
  racks: simulateRacks,
  /** The server's cluster with a small memory budget. */
  memory: simulateSmallMemory,
  /** Two of the server's clusters, one of which mirrors the other. */
  mirror: simulateMirrorOfServer,
  /** A replicated shard group. */
  journal: simulateJournal,
  /** A Raft group. */
  cluster: simulateCluster,
  /** The metadata of a cluster, as nodes compose them. */
  metadata: simulateMetadata,
  /** Three brokers with MQTT clients on each. */
  broker: simulateBroker,
  /** A queue of AMQP on a disk that fails. */
  queue: simulateQueue
} satisfies Record<SuiteName, (seed: number) => Promise<Outcome>>

export type { SuiteName }

/** Whether a seed's cluster has that many nodes from beginning to end, with nobody who only follows. */
export const hasNodes = (suite: SuiteName, seed: number, count: number): boolean => {
  if (suite === "node" || suite === "kafka" || suite === "queue") return count === 1
  if (suite === "server" || suite === "transactions") return serverScenarioOf(seed).nodes.length === count
  if (suite === "planned") return plannedScenarioOf(seed).nodes.length === count
  if (suite === "consumers") return consumerScenarioOf(seed).nodes.length === count
  if (suite === "ledger") return ledgerScenarioOf(seed).nodes.length === count
  if (suite === "racks") return rackScenarioOf(seed).nodes.length === count
  if (suite === "s3") return scenarioOf(seed).nodes.length === count
  if (suite === "mirror") return mirrorScenarioOf(seed).nodes.length === count
  if (suite === "fleet") return count === 3
  if (suite === "broker" || suite === "owners" || suite === "journal" || suite === "memory") return count === 3
  const { nodes, nodesMax, observers } = suite === "cluster" ? { ...planOfCluster(seed), observers: 0 } : planOfMetadata(seed)
  return nodes === count && nodesMax === count && observers === 0
}

export const runSeed = async (suite: SuiteName, seed: number): Promise<Ran> => {
  const begunAtMs = Date.now()
  const before = process.cpuUsage()
  const { faults, trace, traceHash, stats }: Outcome = await suites[suite](seed)
  const { user, system } = process.cpuUsage(before)
  const { simulatedMs, ...others } = stats
  return {
    seed,
    faults,
    trace,
    traceHash,
    simulatedMs,
    cpuSeconds: (user + system) / 1e6,
    begunAtMs,
    endedAtMs: Date.now(),
    stats: others
  }
}

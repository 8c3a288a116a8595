/**
 * Runs a composition as a cluster, with MQTT, Kafka and AMQP clients that speak their wire protocols, through the faults of a `Scenario`.
 * Then faults stop: every client must get on again, all that was acknowledged must be there, and the replicas must agree.
 *
 * With an `Application`, its processes are the clients, they suffer faults of their own, and its invariants and goals are judged too.
 */
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Cause from "effect/Cause"
import type * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { Application } from "./Application.js"
import { ApplicationRun, withHostNames } from "./application/ApplicationRun.js"
import { amqpWorkload } from "./workloads/amqpWorkload.js"
import { compareReplicas } from "./cluster/compareReplicas.js"
import { consumerWorkload } from "./workloads/consumers/consumerWorkload.js"
import { fleetWorkload } from "./workloads/fleetWorkload.js"
import { hopWorkload } from "./workloads/hopWorkload.js"
import { kafkaWorkload } from "./workloads/kafkaWorkload.js"
import { ledgerWorkload } from "./workloads/ledger/ledgerWorkload.js"
import { lowerThresholds } from "./cluster/lowerThresholds.js"
import { mqttWorkload } from "./workloads/mqttWorkload.js"
import { Nemesis } from "./faults/Nemesis.js"
import { operate } from "./faults/operate.js"
import { residentWorkload } from "./workloads/residentWorkload.js"
import { unsettledGroups } from "./cluster/operator.js"
import { Run } from "./cluster/Run.js"
import { s3Workload } from "./workloads/s3Workload.js"
import { transactionWorkload } from "./workloads/transactionWorkload.js"
import { type ApplicationScenario, processFaultsOf } from "./ProcessFault.js"
import type { Scenario } from "./Scenario.js"
import type { Composition, NodeServices } from "./SimulatedMachine.js"

const workloads = {
  mqtt: mqttWorkload,
  kafka: kafkaWorkload,
  amqp: amqpWorkload,
  transactions: transactionWorkload,
  residents: residentWorkload,
  consumers: consumerWorkload,
  fleet: fleetWorkload,
  hops: hopWorkload,
  ledger: ledgerWorkload,
  s3: s3Workload
}

export type Protocol = keyof typeof workloads

export interface ClusterSimulationOptions {
  /**
   * The protocols for which the simulation runs its own clients. Default: MQTT, Kafka and AMQP, or none with an `application`.
   * `transactions` adds transactional Kafka clients. `hops` adds dead letters and delayed messages of AMQP and Kafka.
   * `residents` adds MQTT and AMQP clients that must not notice any move. It is for `plannedScenarioOf`.
   * `consumers` adds consumers of all protocols that join, stall and leave. It is for scenarios without faults, on up to three nodes
   * that are neither added nor removed. The composition must set `rocketmq.enabled`.
   * `fleet` adds MQTT devices that keep subscribing to new topics, and must get a message that is published right after each SUBACK.
   * `ledger` follows messages through rules, bindings and delays while users, quotas and rules change. It runs alone, and needs `auth.allowAnonymous`.
   * `s3` adds a bucket, and Kafka clients of topics in it. The composition must set `storage.s3.bucket`, `storage.s3.endpoint` and a tier.
   */
  readonly protocols?: ReadonlyArray<Protocol> | undefined
  /** Each of those Kafka clients gets one of these as its `client.rack`. The composition sets `node.rack` and `kafka.fetchFromFollowers`. */
  readonly clientRacks?: ReadonlyArray<string> | undefined
  /** Lets the seed lower the sizes at which queues open lazily, tails share a file and work runs in steps. */
  readonly lowersThresholds?: boolean | undefined
  /**
   * Gives each node a memory budget with so many bytes for messages and state, and lets the seed move it through the stages of relief.
   * The bytes that its parts count must stay within that, and return to zero when it stops.
   */
  readonly workingBytes?: number | undefined
  /** Your own processes, with their invariants and goals. */
  readonly application?: Application | undefined
}

export interface ClusterOutcome {
  /** Empty if everything held. */
  readonly violations: ReadonlyArray<string>
  /** Faults, the logs of the nodes and what clients saw. */
  readonly trace: ReadonlyArray<string>
  /** Equal for two runs of a scenario. */
  readonly traceHash: string
  readonly simulatedMs: number
  /** How often something happened: acknowledgements by protocol, faults by kind, moments that were hit. */
  readonly counts: Readonly<Record<string, number>>
}

const afterGoalsMs = 2_000
const bucketFailureChance = 0.02
/** If the owner of a deleted topic has crashed, another node removes its partitions after two minutes. */
const cleanupExtraMs = 120_000

/** Every node knows the result afterwards, so a client can begin at any of them. */
const prepare = async (run: Run, preparation: Effect.Effect<void, unknown, NodeServices>): Promise<void> => {
  const prepared = await run.nodes.find(({ roles }) => roles.includes("broker"))?.run(preparation)
  if (prepared !== undefined && Exit.isFailure(prepared))
    return run.violation(`the cluster cannot be prepared: ${Cause.squash(prepared.cause)}`)
  for (const node of run.nodes) await node.run(Metadata.use(({ sync }) => sync))
}

const drive = async (
  run: Run,
  scenario: Scenario,
  protocols: ReadonlyArray<Protocol>,
  application: ApplicationRun | undefined,
  preparation: Effect.Effect<void, unknown, NodeServices> | undefined
): Promise<void> => {
  const { bucket, world } = run
  const nemesis = new Nemesis(run)
  const clients = () => run.clients.filter(({ successes }) => successes < 2).map(({ name }) => name)
  await run.until("the nodes start", () => run.nodes.flatMap((node) => node.problem ?? []))
  await run.until("the groups are replicated", () => unsettledGroups(run))
  if (preparation !== undefined) await prepare(run, preparation)
  const running = protocols.map((protocol) => workloads[protocol](run))
  await run.until("the clients begin", clients)
  await application?.start()
  const processFaults = application?.injectFaults()
  if (bucket !== undefined) bucket.failureChance = bucketFailureChance
  run.hasHadFault ||= bucket !== undefined
  if (scenario.warmUpMs !== undefined) await world.sleep(scenario.warmUpMs)
  if (scenario.operations !== undefined) await operate(run, scenario.operations)
  for (const fault of scenario.faults) await nemesis.inject(fault)
  await run.until("the faults end", () => nemesis.troubles(), nemesis.longestFaultMs)
  if (bucket !== undefined) bucket.failureChance = 0
  await processFaults
  application?.endFaults()
  world.note("--- faults have stopped")
  await run.until("the nodes are back", () => run.nodes.flatMap((node) => node.problem ?? []))
  for (const client of run.clients) client.successes = 0
  await run.until("every client gets on again", clients)
  await run.until("the groups reach their targets", () => unsettledGroups(run))
  run.isWriting = false
  await run.until("all that was acknowledged arrives", () => running.flatMap((one) => one.missing()))
  if (bucket !== undefined)
    await run.until("unused objects are deleted", () => running.flatMap((one) => one.leaks?.() ?? []), cleanupExtraMs)
  await application?.reachGoals()
  // Duplicates would come now. A test of an application alone does not pay for reading every replica.
  await (application !== undefined && protocols.length === 0 ? world.sleep(afterGoalsMs) : compareReplicas(run))
  await application?.reachGoals()
  for (const one of running) one.judge()
  if (run.memory === undefined) return
  const serving = run.nodes.filter((node) => node.problem === undefined)
  await Promise.all(serving.map((node) => node.stop()))
  for (const leak of run.memory.leaks(serving.map(({ nodeId }) => nodeId))) run.violation(leak)
}

/** Runs in one process must not overlap, because each replaces the timers of the host. */
export const simulateCluster = async (
  composition: Composition,
  scenario: ApplicationScenario,
  {
    application,
    clientRacks,
    lowersThresholds,
    workingBytes,
    protocols = application === undefined ? ["mqtt", "kafka", "amqp"] : []
  }: ClusterSimulationOptions = {}
): Promise<ClusterOutcome> => {
  const preparation = await composition.prepare?.()
  const run = new Run(
    application === undefined ? composition : withHostNames(composition),
    scenario,
    protocols,
    clientRacks,
    workingBytes
  )
  const own = application && new ApplicationRun(run, application, scenario.processFaults ?? processFaultsOf(scenario.seed))
  const { counts, violations, world } = run
  const restoreThresholds = lowersThresholds === true ? lowerThresholds(scenario.seed) : undefined
  await world
    .run(() => drive(run, scenario, protocols, own, preparation))
    .catch((error) => violations.length === 0 && violations.push(`thrown: ${error?.stack ?? error}`))
    .finally(restoreThresholds)
  return { violations, trace: [...world.trace], traceHash: world.traceHash, simulatedMs: world.nowMs, counts }
}

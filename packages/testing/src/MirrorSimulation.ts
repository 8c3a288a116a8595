/**
 * Runs a composition as two clusters, one of which mirrors the other, through faults on both sides and between them. The source gets plain
 * records, deletions of prefixes, commits of a group, and transactions in a compacted topic. Afterwards every offset must be equal.
 *
 * In some scenarios the mirror fails over amid the faults. Its partitions must then be prefixes of the source's, with no open transaction.
 * At the end, a second mirror must tell a source that has compacted from one that was restored (`mirrorHistory`).
 */
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { clusterMirrors, mirroredTopics } from "@effectmq/schemas/metadata/ClusterMirror"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { ClusterOutcome } from "./ClusterSimulation.js"
import { hostOf } from "./sockets/Addresses.js"
import { withHostNames } from "./application/ApplicationRun.js"
import { type ClusterNode, memberOf } from "./cluster/ClusterNode.js"
import { dialFrom } from "./mirrors/dialFrom.js"
import { checkHistories, statesTopic } from "./mirrors/mirrorHistory.js"
import { compareSites, orderWorkload, runAt, writeAfterPromotion } from "./mirrors/mirrorWorkload.js"
import { Nemesis } from "./faults/Nemesis.js"
import { Run } from "./cluster/Run.js"
import { transactionTopic, transactionWorkload } from "./workloads/transactionWorkload.js"
import type { FaultKind, Scenario } from "./Scenario.js"
import { SeededRandom } from "./world/SeededRandom.js"
import type { Composition, NodeServices } from "./SimulatedMachine.js"

export interface MirrorScenario extends Scenario {
  /** So many of the first nodes form the source. The others form the cluster with the mirror. */
  readonly sourceNodeCount: number
  /** The mirror fails over after so many faults. Absent: after all of them, once it has caught up. */
  readonly failoverAfter?: number | undefined
}

const kinds: ReadonlyArray<FaultKind> = ["kill", "kill", "powerLoss", "tornWrite", "restart", "pause", "cutLink", "fullDisk"]
const sizes = [
  [3, 3],
  [1, 1],
  [1, 3],
  [3, 1]
] as const

export const mirrorScenarioOf = (seed: number): MirrorScenario => {
  const random = new SeededRandom(seed, 12)
  const [sourceNodeCount, targetNodeCount] = sizes[seed % sizes.length]
  const nodes = Array.from({ length: sourceNodeCount + targetNodeCount }, () => ["meta", "journal", "broker"] as const)
  const faults = Array.from({ length: random.int(8, 14) }, () => ({
    kind: random.pick(kinds),
    afterMs: random.pick([200, 1000, 2500, 4000]),
    durationMs: random.pick([20, 500, 3000]),
    node: random.int(0, nodes.length - 1)
  }))
  return { seed, nodes, faults, sourceNodeCount, failoverAfter: seed % 3 === 2 ? faults.length - 3 : undefined }
}

const name = "site"
const tenant = "default"

const imagesOf = (nodes: ReadonlyArray<ClusterNode>) =>
  nodes.flatMap(({ services }) => (services === undefined ? [] : [Context.get(services, Metadata).image()]))

const drive = async (run: Run, scenario: MirrorScenario): Promise<void> => {
  const { nodes, random, world } = run
  const [source, target] = [nodes.slice(0, scenario.sourceNodeCount), nodes.slice(scenario.sourceNodeCount)]
  const insist = async (effect: Effect.Effect<unknown, unknown, NodeServices>) => {
    // A node that is killed meanwhile never answers.
    const attempt = () => Promise.race([random.pick(target).run(effect).then(Exit.isSuccess), world.sleep(5000)])
    while ((await attempt()) !== true) await world.sleep(500)
  }
  const failOver = () =>
    insist(
      Definitions.update(tenant, (image) => {
        const mirror = Definitions.get(image, clusterMirrors, tenant, name)
        const steps =
          mirror === undefined
            ? []
            : [Definitions.put(clusterMirrors, name, { ...mirror.value, ending: "failover" }, mirror.revision)]
        return Effect.succeed({ steps, result: undefined })
      })
    )
  const areServing = () => nodes.flatMap((node) => node.problem ?? [])
  const stopped = () =>
    imagesOf(target).flatMap((image) =>
      Definitions.list(image, mirroredTopics, tenant).flatMap(({ name, value }) =>
        value.stopped === undefined ? [] : [`${name} is stopped: ${value.stopped}`]
      )
    )

  await run.until("the nodes start", areServing)
  const isReplicated = (site: ReadonlyArray<ClusterNode>) =>
    imagesOf(site).every(
      ({ cluster, groupsById }) =>
        cluster !== undefined &&
        (site.length === 1 ||
          (groupsById.size > 0 && [...groupsById.values()].every(({ inSync }) => inSync.length === site.length)))
    )
  await run.until("the groups are replicated", () => ([source, target].every(isReplicated) ? [] : ["a site is not ready"]))
  // A mirror stops if a fault outlasts the retention of tombstones, so the topic keeps the default.
  const settings = transactionTopic.settings.filter(({ key }) => key !== "delete.retention.ms")
  const workloads = [transactionWorkload(runAt(run, source), false, settings), orderWorkload(runAt(run, source))]
  await run.until("the clients begin", () => run.clients.filter(({ successes }) => successes < 2).map(({ name }) => name))
  const options = { brokers: source.map(({ nodeId }) => `${hostOf(nodeId)}:9092`), topics: ["*"] }
  const sourceClusterId = imagesOf(source)[0].cluster?.clusterId ?? ""
  await insist(
    Definitions.change(tenant, [
      Definitions.put(clusterMirrors, name, { id: "1", createdAtVersion: 0, sourceClusterId, options })
    ])
  )
  await run.until("the topics are mirrored", () =>
    imagesOf(target).some((image) => Definitions.count(image, mirroredTopics, tenant) === 2) ? [] : ["not yet"]
  )

  const nemesis = new Nemesis(run)
  let failingOver: Promise<void> | undefined
  for (const [index, fault] of scenario.faults.entries()) {
    if (index === scenario.failoverAfter) failingOver = failOver()
    await nemesis.inject(fault)
  }
  await run.until("the faults end", () => nemesis.troubles(), nemesis.longestFaultMs)
  world.note("--- faults have stopped")
  await run.until("the nodes are back", areServing)
  run.isWriting = false
  await run.until("the source is quiet", () => workloads.flatMap((workload) => workload.missing()))
  for (const workload of workloads) workload.judge()
  if (failingOver === undefined) {
    const differences = compareSites(run, source, target)
    await run.until("the sites are equal", () => [...stopped(), ...differences()])
  }
  await (failingOver ?? failOver())
  const isPromoted = () =>
    imagesOf(target).every((image) => Definitions.get(image, clusterMirrors, tenant, name)?.value.isPromoted === true)
  await run.until("the mirror is promoted", () => (isPromoted() ? stopped() : ["it is not"]))
  const [image] = imagesOf(target)
  const sealOf = (topic: string, index: number) =>
    Definitions.get(image, mirroredTopics, tenant, topic)?.value.seals?.[index] ?? undefined
  await run.until("the copies are prefixes of the source", compareSites(run, source, target, sealOf))
  await run.until("the copies take writes", writeAfterPromotion(run, target))

  const second = { id: "2", createdAtVersion: 0, sourceClusterId, options: { ...options, topics: [statesTopic], groups: [] } }
  await insist(Definitions.change(tenant, [Definitions.put(clusterMirrors, "second", second)]))
  await checkHistories(run, { source, target, stopped })
}

/** Runs in one process must not overlap, because each replaces the timers of the host. */
export const simulateMirror = async (composition: Composition, scenario: MirrorScenario): Promise<ClusterOutcome> => {
  const ofSite: Composition = (machine, node) => {
    const isSource = (nodeId: number) => nodeId <= scenario.sourceNodeCount
    const founders = run.nodes
      .filter(({ nodeId }) => isSource(nodeId) === isSource(node.nodeId))
      .map(({ nodeId }) => memberOf(nodeId))
    return withHostNames(composition)({ ...machine, dial: dialFrom(run, node.nodeId) }, { ...node, founders })
  }
  const run: Run = new Run(ofSite, scenario, ["kafka"])
  const { counts, violations, world } = run
  await world
    .run(() => drive(run, scenario))
    .catch((error) => violations.length === 0 && violations.push(`thrown: ${error?.stack ?? error}`))
  return { violations, trace: [...world.trace], traceHash: world.traceHash, simulatedMs: world.nowMs, counts }
}

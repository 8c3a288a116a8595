/**
 * From what was observed of a cluster to what is to be done, and to its status.
 */
import * as Option from "effect/Option"
import { deletionSteps, finalizerSteps } from "./Deletion.js"
import * as Manifests from "./Manifests.js"
import { clusterSelector, nodeName, nodesName, secretName } from "./Names.js"
import { type Change, nextChange } from "./nextChange.js"
import { type Condition, condition, isDeleted, isReady, type KubeObject } from "./Objects.js"
import { find, firstProblem, hasLostVolume, type NodeView, type Observed, takenIdsOf, viewOf } from "./Observed.js"
import { blockingRefusal, type Refusal, refusalsOf } from "./Refusals.js"
import { hasVolume, serves } from "./Resources.js"
import { decodeRoster, firstRoster, labelNames, recoveredRoster, type Roster } from "./Roster.js"
import { apply, event, remove, type Step } from "./Step.js"

export interface Plan {
  /** Independent of each other: one that fails holds up no other. */
  readonly upkeep: ReadonlyArray<Step>
  /** In order, until one fails. */
  readonly steps: ReadonlyArray<Step>
  readonly conditions: ReadonlyArray<Condition>
  /** The other fields of the status. */
  readonly status: object
}

const upkeepOf = (observed: Observed, nodes: ReadonlyArray<NodeView>, mayDisrupt: boolean): ReadonlyArray<Step> => {
  const { cluster, objects } = observed
  const kept = nodes.filter(({ phase }) => phase !== "removing")
  const wanted = [
    Manifests.secret(cluster),
    ...Manifests.services(cluster),
    Manifests.disruptionBudget(cluster, mayDisrupt),
    ...kept.flatMap((node) => [
      ...(hasVolume(node.pool) && !hasLostVolume(node) ? [Manifests.claim(cluster, node, node.claim)] : []),
      // An existing one changes when it is its node's turn. Without a volume it would only keep a deleted cluster from beginning anew.
      ...(node.set === undefined && !hasLostVolume(node) ? [Manifests.statefulSet(cluster, node)] : []),
      ...(serves(node.pool) ? Manifests.kafkaServices(cluster, node) : [])
    ])
  ]
  const differs = (object: KubeObject) =>
    Manifests.hashOf(find(observed, object.kind, object.metadata.name)) !== Manifests.hashOf(object)
  const isSurplus = (object: KubeObject) =>
    object.kind === "Service" &&
    Manifests.hashOf(object) !== undefined &&
    !isDeleted(object) &&
    !wanted.some(({ kind, metadata }) => kind === "Service" && metadata.name === object.metadata.name)
  return [...finalizerSteps(cluster, true), ...objects.filter(isSurplus).map(remove), ...wanted.filter(differs).map(apply)]
}

const conditionsOf = (
  { live, unreachable }: Observed,
  change: Pick<Condition, "reason" | "message"> | undefined,
  refusals: ReadonlyArray<Refusal>
) => {
  const offline = (live?.groups ?? []).filter(({ state }) => state === "offline").map(({ groupId }) => groupId)
  const [refusal] = refusals
  const unfinished = change ?? refusal
  const refused = refusals.map(({ message }) => message).join("; ")
  return [
    condition("Ready", unfinished === undefined, unfinished?.reason ?? "Ready", unfinished?.message),
    live === undefined
      ? condition("Available", false, "NoQuorum", unreachable)
      : offline.length > 0 || live.groups.length === 0
        ? condition(
            "Available",
            false,
            "GroupsOffline",
            offline.length > 0 ? `offline shard groups: ${offline.join(", ")}` : "there are no shard groups yet"
          )
        : condition("Available", true, "Serving"),
    condition("Refused", refusal !== undefined, refusal?.reason ?? "Accepted", refused)
  ]
}

const statusOf = ({ cluster }: Observed, nodes: ReadonlyArray<NodeView>) => ({
  readyNodes: `${nodes.filter(({ pod }) => isReady(pod)).length}/${nodes.length}`,
  nodes: nodes.map(({ id, phase, pool, zone }) => ({ id, pool, phase, zone })),
  brokers: nodes.filter(({ pod, pool }) => pool === "brokers" && pod !== undefined).length,
  brokerSelector: Object.entries({ ...clusterSelector(cluster), [labelNames.pool]: "brokers" })
    .map((pair) => pair.join("="))
    .join(",")
})

export const reconcileCluster = (observed: Observed): Plan => {
  const { cluster, live, objects, unreachable = "no node answers" } = observed
  if (isDeleted(cluster))
    return { upkeep: [], steps: deletionSteps(observed), conditions: [condition("Ready", false, "Deleting")], status: {} }
  const map = find(observed, "ConfigMap", nodesName(cluster))
  const saved = Option.getOrUndefined(decodeRoster(map?.data?.roster))
  const traces = objects.filter(
    ({ kind, metadata }) =>
      (kind === "PersistentVolumeClaim" || kind === "StatefulSet") && metadata.labels?.[labelNames.node] !== undefined
  )
  // A roster without any volume or node is what remains of a cluster that was deleted, and whose volumes were deleted by hand.
  const isNew =
    traces.length === 0 &&
    (saved?.members.every(({ phase }) => phase === "joining") !== true || blockingRefusal(cluster.spec, saved) !== undefined)
  const roster = isNew ? firstRoster(cluster.spec) : (saved ?? recoveredRoster(cluster.spec, traces))
  const nodes = roster.members.map((member) => viewOf(observed, member))
  const status = statusOf(observed, nodes)
  const save = (next: Roster): ReadonlyArray<Step> => {
    const object = Manifests.rosterMap(cluster, next)
    const isSaved = Manifests.hashOf(map) === Manifests.hashOf(object) && saved !== undefined
    return isSaved ? [] : [{ _tag: "Save", object, resourceVersion: map?.metadata.resourceVersion }]
  }

  const hasSecret = find(observed, "Secret", secretName(cluster)) !== undefined
  const isRunning = nodes.some(({ pod }) => pod?.status?.podIP !== undefined)
  const takenIds = takenIdsOf(observed)
  const intruder = nodes.find(({ id, phase, pool }) => phase === "joining" && hasVolume(pool) && takenIds.includes(id))
  const blocking: Refusal | undefined =
    blockingRefusal(cluster.spec, roster) ??
    (intruder && {
      reason: "OtherVolume",
      message: `the volume claim ${nodeName(cluster, intruder)} is not this cluster's: choose another name for the cluster, or label the claim ${labelNames.cluster}=${cluster.metadata.name}`
    }) ??
    (!hasSecret && isRunning
      ? {
          reason: "SecretMissing",
          message: `restore the Secret ${secretName(cluster)}: with a new one, restarted nodes would not reach the others`
        }
      : undefined)
  if (blocking !== undefined)
    return {
      upkeep: finalizerSteps(cluster, false),
      steps: [],
      conditions: conditionsOf(observed, undefined, [blocking]),
      status
    }

  // Nothing is created before the secrets and the roster exist.
  const first: ReadonlyArray<Step> = [
    ...(hasSecret
      ? []
      : [{ _tag: "Generate", object: Manifests.secret(cluster), keys: ["clusterSecret", "adminToken"] } as const]),
    ...save(roster),
    ...(isNew ? [event("Starting", `creating a cluster of ${nodes.length} nodes`)] : [])
  ]
  if (first.length > 0)
    return {
      upkeep: [],
      steps: first,
      conditions: conditionsOf(observed, { reason: "Starting", message: "saving the roster" }, []),
      status
    }

  const change: Change | undefined = nextChange({ cluster, roster, nodes, takenIds }, live, unreachable)
  const steps = [
    ...(change?.steps ?? []),
    ...save(change?.roster ?? roster),
    ...(change?.event === undefined ? [] : [change.event])
  ]
  // A node that cannot be scheduled must not keep the machines of the others from being drained.
  const joined = nodes.filter(({ phase }) => phase !== "joining")
  const mayDisrupt = live !== undefined && firstProblem(joined, live) === undefined && change?.reason !== "Upgrading"
  const conditions = conditionsOf(observed, change, refusalsOf(cluster.spec, roster, nodes, live))
  return { upkeep: upkeepOf(observed, nodes, mayDisrupt), steps, conditions, status }
}

/**
 * From what was observed of a cluster to what is to be done, and to its status.
 */
import * as Option from "effect/Option"
import { type AdminTokens, adminTokens, isUsableToken } from "./AdminTokens.js"
import { backupCondition } from "./Backups.js"
import { deletionSteps, finalizerSteps } from "./Deletion.js"
import * as Manifests from "./Manifests.js"
import { backupName, clusterSelector, nodeName, nodesName, secretName, tokensName } from "./Names.js"
import { type Change, nextChange } from "./nextChange.js"
import { type Condition, condition, isDeleted, isReady, isSameJson, type KubeObject } from "./Objects.js"
import {
  find,
  firstProblem,
  hasLostVolume,
  isUnplaced,
  type NodeView,
  type Observed,
  pendingResize,
  startProblem,
  takenIdsOf,
  viewOf
} from "./Observed.js"
import { blockingRefusal, type Refusal, refusalsOf, restoreRefusal } from "./Refusals.js"
import { hasVolume, serves } from "./Resources.js"
import { decodeRoster, firstRoster, labelNames, recoveredRoster, type Roster, rezoned } from "./Roster.js"
import { settingsRefusal } from "./settingsRefusal.js"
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
    Manifests.disruptionBudget(cluster, mayDisrupt, nodes),
    ...Manifests.backupJobs(cluster, nodes),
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
    (object.kind === "Service" || object.kind === "CronJob") &&
    Manifests.hashOf(object) !== undefined &&
    !isDeleted(object) &&
    !wanted.some(({ kind, metadata }) => kind === object.kind && metadata.name === object.metadata.name)
  return [...finalizerSteps(cluster, true), ...objects.filter(isSurplus).map(remove), ...wanted.filter(differs).map(apply)]
}

const conditionsOf = (
  observed: Observed,
  nodes: ReadonlyArray<NodeView>,
  change: Pick<Condition, "reason" | "message"> | undefined,
  refusals: ReadonlyArray<Refusal>
) => {
  const { cluster, live, unreachable } = observed
  const offline = (live?.groups ?? []).filter(({ state }) => state === "offline").map(({ groupId }) => groupId)
  const [refusal] = refusals
  const resizes = nodes.flatMap((node) => pendingResize(node) ?? []).join("; ")
  const [stuck] = nodes.flatMap((node) => startProblem(node) ?? [])
  const underWay = change && stuck !== undefined ? { ...change, message: `${change.message}; ${stuck}` } : change
  const unfinished = underWay ?? refusal ?? (resizes === "" ? undefined : { reason: "Resizing", message: resizes })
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
    condition("Refused", refusal !== undefined, refusal?.reason ?? "Accepted", refused),
    condition("Resizing", resizes !== "", resizes === "" ? "AsRequested" : "Pending", resizes),
    ...(cluster.spec.backup === undefined ? [] : [backupCondition(find(observed, "CronJob", backupName(cluster)))])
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

const planFor = (observed: Observed, tokens: AdminTokens | undefined): Plan => {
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
  const known = traces.length === 0 ? firstRoster(cluster.spec) : (saved ?? recoveredRoster(cluster.spec, traces))
  const isNew = traces.length === 0 && (saved === undefined || !isSameJson(saved, known))
  const unplacedIds = known.members.filter((member) => isUnplaced(viewOf(observed, member))).map(({ id }) => id)
  const roster = rezoned(known, cluster.spec, unplacedIds)
  const nodes = roster.members.map((member) => viewOf(observed, member))
  const status = statusOf(observed, nodes)
  const save = (next: Roster): ReadonlyArray<Step> => {
    const object = Manifests.rosterMap(cluster, next)
    const isSaved = Manifests.hashOf(map) === Manifests.hashOf(object) && saved !== undefined
    return isSaved ? [] : [{ _tag: "Save", object, resourceVersion: map?.metadata.resourceVersion }]
  }

  const secret = find(observed, "Secret", secretName(cluster))
  const hasSecret = secret !== undefined
  const isRunning = nodes.some(({ pod }) => pod?.status?.podIP !== undefined)
  const takenIds = takenIdsOf(observed)
  const intruder = nodes.find(({ id, phase, pool }) => phase === "joining" && hasVolume(pool) && takenIds.includes(id))
  const blocking: Refusal | undefined =
    settingsRefusal(cluster) ??
    blockingRefusal(cluster.spec, roster) ??
    (traces.length === 0 ? restoreRefusal(cluster.spec, roster) : undefined) ??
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
      conditions: conditionsOf(observed, nodes, undefined, [blocking]),
      status
    }

  // Nothing is created before the secrets and the roster exist.
  const first: ReadonlyArray<Step> = [
    ...(hasSecret
      ? []
      : [{ _tag: "Generate", object: Manifests.secret(cluster), keys: ["clusterSecret", "adminToken"] } as const]),
    ...(tokens === undefined || isSameJson(tokens.secret.data, find(observed, "Secret", tokensName(cluster))?.data ?? {})
      ? []
      : [apply(tokens.secret)]),
    ...save(roster),
    ...(isNew ? [event("Starting", `creating a cluster of ${nodes.length} nodes`)] : [])
  ]
  if (first.length > 0)
    return {
      upkeep: [],
      steps: first,
      conditions: conditionsOf(observed, nodes, { reason: "Starting", message: "saving the roster and the secrets" }, []),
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
  const badToken: Refusal = {
    reason: "InvalidToken",
    message: `adminToken in the Secret ${secretName(cluster)} is not used: it must be printable ASCII, without a line break at its end`
  }
  const refusals = [
    ...refusalsOf(cluster.spec, roster, nodes, live),
    ...(isUsableToken(secret?.data?.adminToken) ? [] : [badToken])
  ]
  const conditions = conditionsOf(observed, nodes, change, refusals)
  return { upkeep: upkeepOf(observed, nodes, mayDisrupt), steps, conditions, status }
}

export const reconcileCluster = (observed: Observed): Plan => {
  const { cluster, objects } = observed
  const valuesOf = (name: string) => find(observed, "Secret", name)?.data
  const tokens = adminTokens(cluster, objects, valuesOf(secretName(cluster))?.adminToken, valuesOf(tokensName(cluster)))
  return planFor({ ...observed, cluster: { ...cluster, context: { ...cluster.context, tokenKey: tokens?.key } } }, tokens)
}

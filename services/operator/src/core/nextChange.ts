/**
 * The one change that a cluster needs next. In order: nodes join, nodes leave, nodes restart, data are spread.
 *
 * Invariants: a node is stopped for good only when no shard group names it; a working node is restarted only when every node and replica
 * has caught up; the number of a node that has lost its volume is not used again while the cluster knows it.
 */
import { hashOf, podHash, statefulSet } from "./Manifests.js"
import { rpcAddress } from "./Names.js"
import { isDeleted, isReady } from "./Objects.js"
import { firstProblem, followsLog, hasLostVolume, idsOfGroup, type Live, type NodeView, nodeProblem } from "./Observed.js"
import { acceptedSizes } from "./Refusals.js"
import { type ClusterResource, poolNames, votes } from "./Resources.js"
import { copiesFor, grown, isStaying, type Roster, withPhase } from "./Roster.js"
import { apply, call, event, remove, type Step } from "./Step.js"

export interface Change {
  readonly reason:
    | "Starting"
    | "Scaling"
    | "Joining"
    | "Draining"
    | "Removing"
    | "Upgrading"
    | "Balancing"
    | "Degraded"
    | "Unreachable"
  readonly message: string
  /** None: it waits. */
  readonly steps?: ReadonlyArray<Step>
  /** Saved after the steps. */
  readonly roster?: Roster
  /** Reported once the steps are done and the roster is saved. */
  readonly event?: Step
}

export interface Situation {
  readonly cluster: ClusterResource
  readonly roster: Roster
  readonly nodes: ReadonlyArray<NodeView>
  /** Not for new nodes. */
  readonly takenIds: ReadonlyArray<number>
}

const acting = (reason: Change["reason"], message: string, what: Pick<Change, "steps" | "roster">): Change => ({
  reason,
  message,
  event: event(reason, message),
  ...what
})

const drain = ({ id, pool }: NodeView): ReadonlyArray<Step> =>
  pool === "meta" ? [] : [call("POST /cluster/drain", { body: { nodeId: id }, mayBeMissing: true })]

const resize = ({ cluster: { spec }, roster, takenIds }: Situation, live: Live): Change | undefined => {
  const sizes = acceptedSizes(spec, roster, live)
  const changes = poolNames
    .filter((pool) => sizes[pool] !== roster.sizes[pool])
    .map((pool) => `${pool} from ${roster.sizes[pool]} to ${sizes[pool]}`)
  if (changes.length > 0) return acting("Scaling", `scaling ${changes.join(", ")}`, { roster: { ...roster, sizes } })
  const larger = grown(roster, spec, [...takenIds, ...live.nodes.map(({ nodeId }) => nodeId), ...live.groups.flatMap(idsOfGroup)])
  const added = larger.members.slice(roster.members.length).map(({ id }) => id)
  return added.length === 0 ? undefined : acting("Scaling", `creating node ${added.join(", ")}`, { roster: larger })
}

const retire = ({ roster }: Situation, node: NodeView, why: string): Change =>
  acting("Draining", `draining node ${node.id}: ${why}`, { steps: drain(node), roster: withPhase(roster, node, "draining") })

const replaceLost = (situation: Situation): Change | undefined => {
  const lost = situation.nodes.find((node) => isStaying(node) && hasLostVolume(node))
  return lost && retire(situation, lost, "its volume is deleted, so a new node replaces it")
}

/** Who leaves first: a node that never joined, one that is down, one of the fullest zone, the newest. */
const shrink = (situation: Situation): Change | undefined => {
  const { nodes, roster } = situation
  for (const pool of poolNames) {
    const staying = nodes.filter((node) => node.pool === pool && isStaying(node))
    if (staying.length <= (roster.sizes[pool] ?? 0)) continue
    const ranks = (node: NodeView) => [
      Number(node.phase === "joining"),
      Number(!isReady(node.pod)),
      staying.filter(({ zone }) => zone === node.zone).length,
      node.id
    ]
    const [first] = staying.toSorted(
      (one, other) =>
        ranks(other)
          .map((rank, at) => rank - (ranks(one)[at] as number))
          .find((gap) => gap !== 0) ?? 0
    )
    // All that are to leave are drained together, so that nothing is copied from one of them to the next.
    return retire(situation, first as NodeView, `the pool ${pool} shrinks`)
  }
  return undefined
}

const join = ({ cluster, nodes, roster }: Situation): Change | undefined => {
  for (const node of nodes.filter(({ phase }) => phase === "joining")) {
    const { id, listed, pod, pool } = node
    const add = (voter: boolean) => [
      call("POST /cluster/nodes", { body: { nodeId: id, address: rpcAddress(cluster, node), voter } })
    ]
    if (votes(pool) && listed?.part !== "voter") {
      if (listed === undefined && pod?.status?.podIP !== undefined)
        return acting("Joining", `adding node ${id} without a vote`, { steps: add(false) })
      if (followsLog(listed)) return acting("Joining", `giving node ${id} its vote`, { steps: add(true) })
    } else if (nodeProblem(node) === undefined) {
      return acting("Joining", `node ${id} has joined`, { roster: { ...withPhase(roster, node, "member"), needsBalance: true } })
    }
  }
  return undefined
}

/** A voter leaves the log while it still runs. Any other node is stopped first, or it would register again. */
const dismantle = ({ roster }: Situation, node: NodeView): Change => {
  const { claim, id, listed, pod, pool, set } = node
  const removing = (message: string, ...steps: ReadonlyArray<Step>): Change => ({ reason: "Removing", message, steps })
  const unlist = removing(
    `removing node ${id}`,
    call("DELETE /cluster/nodes/:nodeId", { params: { nodeId: id }, mayBeMissing: true })
  )
  if (listed !== undefined && votes(pool)) return unlist
  if (set !== undefined || pod !== undefined) return removing(`stopping node ${id}`, ...(set === undefined ? [] : [remove(set)]))
  if (listed !== undefined) return unlist
  if (claim !== undefined)
    return removing(`deleting the empty volume of node ${id}`, ...(isDeleted(claim) ? [] : [remove(claim)]))
  const members = roster.members.filter((member) => member.id !== id)
  return acting("Removing", `node ${id} is removed`, { roster: { ...roster, members, needsBalance: true } })
}

const leave = (situation: Situation, live: Live): Change | undefined => {
  const { nodes, roster } = situation
  const groupsOn = ({ id }: NodeView) => live.groups.filter((group) => idsOfGroup(group).includes(id))
  const removing = nodes.find(({ phase }) => phase === "removing")
  if (removing !== undefined) {
    // It may have registered and been given groups after it was found empty.
    const isNeeded = removing.listed !== undefined && groupsOn(removing).length > 0
    return isNeeded ? retire(situation, removing, "it has shard groups again") : dismantle(situation, removing)
  }
  const draining = nodes.filter(({ phase }) => phase === "draining")
  const empty = draining.find((node) => node.listed === undefined || groupsOn(node).length === 0)
  const node = empty ?? draining[0]
  if (node === undefined) return undefined
  if (empty === undefined) {
    const groups = groupsOn(node)
    const message = `draining node ${node.id}: it has the shard groups ${groups.map(({ groupId }) => groupId).join(", ")}`
    // Somebody has cancelled the drain.
    const isIdle = groups.every(({ state }) => state === "online") && nodes.every(({ phase }) => phase !== "joining")
    return { reason: "Draining", message, steps: isIdle ? drain(node) : [] }
  }
  const voters = nodes.filter((other) => isStaying(other) && votes(other.pool))
  const problem = node.listed?.part === "voter" ? voters.map(nodeProblem).find((one) => one !== undefined) : undefined
  const newcomer = node.listed?.part === "voter" ? voters.find(({ listed }) => listed?.part !== "voter") : undefined
  const waitsFor = problem ?? (newcomer && `node ${newcomer.id} has no vote yet`)
  if (waitsFor !== undefined) return { reason: "Draining", message: `node ${node.id} keeps its vote while ${waitsFor}` }
  return acting("Removing", `node ${node.id} is empty`, { roster: withPhase(roster, node, "removing") })
}

/** `problem`: why no working node may stop. `leaderId` restarts last, so that the lead changes once. */
const upgrade = ({ cluster, nodes }: Situation, live: Live | undefined, problem: string | undefined): Change | undefined => {
  const hasOldSet = (node: NodeView) => node.set !== undefined && hashOf(node.set) !== hashOf(statefulSet(cluster, node))
  const hasOldPod = (node: NodeView) =>
    node.pod !== undefined && !isDeleted(node.pod) && hashOf(node.pod) !== podHash(cluster, node)
  const candidates = nodes.filter((node) => node.phase !== "removing" && !hasLostVolume(node))
  const leads = ({ listed }: NodeView) => Number(listed?.report?.role === "leader")
  const old = candidates
    .filter((node) => hasOldSet(node) || hasOldPod(node))
    .sort((one, other) => Number(hasOldSet(one)) - Number(hasOldSet(other)) || leads(one) - leads(other))
  if (old.length === 0) return undefined
  // A node that is down may get the new spec at once: that is how a bad spec is taken back. But not while the new spec itself fails.
  const isNewFailing =
    live !== undefined && candidates.some((node) => node.phase === "member" && !old.includes(node) && !isReady(node.pod))
  // Without a quorum no pod is ready. Restarting the survivors with a spec that may be the cause would only make it worse.
  const isDown = ({ isSound, listed, pod }: NodeView) =>
    !isReady(pod) && !isSound && !(listed?.part === "voter" && listed.report?.standing === "alive")
  const node = problem === undefined ? old[0] : old.find((one) => isDown(one) && !isNewFailing)
  if (node === undefined) return { reason: "Upgrading", message: `${old.length} nodes wait for their restart: ${problem}` }
  const message = `restarting node ${node.id} with the new spec`
  if (hasOldSet(node)) return { reason: "Upgrading", message, steps: [apply(statefulSet(cluster, node))] }
  const isSetSeen = node.set?.status?.observedGeneration === node.set?.metadata.generation
  return isSetSeen && node.pod !== undefined
    ? acting("Upgrading", message, { steps: [remove(node.pod)] })
    : { reason: "Upgrading", message }
}

const spread = ({ cluster, roster }: Situation, live: Live): Change | undefined => {
  const copies = copiesFor(cluster.spec, roster.sizes)
  if (copies !== roster.copies) {
    const steps = [call("POST /cluster/replicate", { body: { replicas: copies } })]
    return acting("Balancing", `changing the number of replicas to ${copies}`, { steps, roster: { ...roster, copies } })
  }
  if (!roster.needsBalance) return undefined
  const steps = live.nodes.length > 1 ? [call("POST /cluster/balance", { body: {} })] : []
  return acting("Balancing", "balancing the shard groups", { steps, roster: { ...roster, needsBalance: false } })
}

const acts = (change: Change | undefined) =>
  change?.roster !== undefined || (change?.steps?.length ?? 0) > 0 ? change : undefined

/** undefined: the cluster is as declared, and healthy. */
export const nextChange = (situation: Situation, live: Live | undefined, unreachable: string): Change | undefined => {
  const { nodes } = situation
  const isForming = nodes.some(({ isFounder, phase }) => isFounder && phase === "joining")
  if (live === undefined) {
    return acts(upgrade(situation, live, unreachable)) ?? { reason: isForming ? "Starting" : "Unreachable", message: unreachable }
  }
  const membership = resize(situation, live) ?? replaceLost(situation) ?? shrink(situation) ?? join(situation)
  if (membership !== undefined) return membership
  const leaving = leave(situation, live)
  const joining = nodes.find(({ phase }) => phase === "joining")
  const problem = leaving?.message ?? firstProblem(nodes, live) ?? (joining && `node ${joining.id} has no vote yet`)
  const upgrading = upgrade(situation, live, problem)
  if (problem === undefined) return upgrading ?? spread(situation, live)
  const reason =
    joining !== undefined ? "Joining" : live.groups.some(({ state }) => state === "moving") ? "Balancing" : "Degraded"
  return acts(leaving) ?? acts(upgrading) ?? leaving ?? upgrading ?? { reason, message: problem }
}

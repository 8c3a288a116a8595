/**
 * The leader's judgement of nodes that send heartbeats and still do not get writes committed. Either their commits take too long, or the writes
 * do not pass their links.
 *
 * Invariant: a node fails only in comparison with a majority that works. So nothing moves while all nodes are slow, or all links are bad.
 */
import type { NodeFailure } from "@effectmq/schemas/metadata/NodeAdmission"
import type { HealthReport, Measurement } from "@effectmq/schemas/rpc/MetadataRpcs"
import { failureRecordOf, isOnProbation } from "../core/cluster/probation.js"
import type { Image } from "../core/image/Image.js"
import { groupOf, groupsOf, isAlive, isOffline, machineOf, quorumOf } from "../core/placement/Groups.js"

export interface Finding extends NodeFailure {
  /** The node could not hand its groups over, so they must fail over. */
  readonly needsFence: boolean
}

interface Evidence {
  report: HealthReport
  reportedAtMs: number
  /** Grows while the node is slow, and shrinks twice as fast while it is not. */
  slowMs: number
  /** The same for the time that its replicas need to store entries. It is kept only for a node that has failed recently. */
  slowStoreMs: number
  /** Since when a fence has seemed necessary. */
  blockedSinceMs: number | undefined
}

/**
 * A node is slow if it takes longer than `slowMsMin`, and `slowFactor` times as long as the others. A commit includes a round trip, so its
 * minimum is higher: a node in a distant site has not failed.
 */
const slowMsMin = { commit: 150, store: 50 }
const slowFactor = 8
const slowEvidenceMs = 10_000
/** Every disk has a slow sync now and then, and that must not start a probation again. */
const unfitEvidenceMs = 3_000
/** An older report says nothing about the present. A fence waits this long too, so that it never rests on reports of different moments. */
const reportAgeMsMax = 750

const isSlow = (ownMs: number, othersMs: number, msMin: number): boolean => ownMs > Math.max(msMin, slowFactor * othersMs)

export class FailureDetector {
  /** What the leader asks all nodes to measure. */
  measurement: Measurement | undefined
  private readonly evidenceByNode = new Map<number, Evidence>()
  private readonly findingsByNode = new Map<number, Finding>()
  private nowMs = 0

  reported(nodeId: number, report: HealthReport, nowMs: number): void {
    const known = this.evidenceByNode.get(nodeId)
    if (known === undefined)
      this.evidenceByNode.set(nodeId, { report, reportedAtMs: nowMs, slowMs: 0, slowStoreMs: 0, blockedSinceMs: undefined })
    else Object.assign(known, { report, reportedAtMs: nowMs })
  }

  /** This node does not lead. */
  reset(): void {
    this.evidenceByNode.clear()
    this.findingsByNode.clear()
    this.measurement = undefined
  }

  /** Updates the findings. `stallMsMaxOf` says for how long a node may commit nothing. */
  look(image: Image, nowMs: number, stallMsMaxOf: (nodeId: number, stalledMs: number) => number): void {
    const passedMs = Math.min(nowMs - this.nowMs, reportAgeMsMax)
    this.nowMs = nowMs
    this.measurement = undefined
    this.findingsByNode.clear()
    for (const [nodeId, evidence] of this.evidenceByNode) {
      if (!image.nodesById.has(String(nodeId))) this.evidenceByNode.delete(nodeId)
      const report = this.reportOf(nodeId)
      const late = report && this.lateCommits(image, nodeId, report)
      const { groupId, stalledMs = 0 } = report?.slowest ?? {}
      const isStalled = late !== undefined && stalledMs >= stallMsMaxOf(nodeId, stalledMs)
      // A node whose Raft link is blocked is fenced already, and is heard only for moments. The finding just names its cause.
      const isFenced = !isAlive(image, nodeId)
      const isSound = ({ links }: HealthReport) => (isFenced ? links !== "failing" : links === "sound")
      const isCutOff = report?.links === "failing" && this.isMajoritySound(image, nodeId, isSound)
      if (report?.commitMs !== undefined) evidence.slowMs += late === undefined ? -2 * passedMs : passedMs
      evidence.slowMs = isOnProbation(image, nodeId) ? 0 : Math.max(0, evidence.slowMs)
      if (failureRecordOf(image, nodeId) === undefined) evidence.slowStoreMs = 0
      else if (report?.storeMs !== undefined) {
        const changeMs = this.storesSlowly(image, nodeId, report.storeMs) ? passedMs : -2 * passedMs
        evidence.slowStoreMs = Math.max(0, Math.min(2 * unfitEvidenceMs, evidence.slowStoreMs + changeMs))
      }
      evidence.blockedSinceMs = isStalled || isCutOff ? (evidence.blockedSinceMs ?? nowMs) : undefined

      if (!isFenced && report !== undefined) {
        if ((report.unreached ?? []).length > 0 || isOnProbation(image, nodeId)) this.measurement = "links"
        else if (late !== undefined) this.measurement ??= "commits"
      } else if (report?.links === "failing") this.measurement = "links"

      if (
        (isFenced && isCutOff && isOnProbation(image, nodeId)) ||
        nowMs - (evidence.blockedSinceMs ?? nowMs) >= reportAgeMsMax
      ) {
        const failure: NodeFailure = isCutOff
          ? { cause: "links", reason: `its links to node ${report?.unreached?.join(" and node ")} do not carry large packets` }
          : { cause: "commits", reason: `it committed nothing in shard group ${groupId} for ${stalledMs} ms, ${late}` }
        this.findingsByNode.set(nodeId, { ...failure, needsFence: true })
      } else if (late !== undefined && evidence.slowMs >= slowEvidenceMs) {
        const reason = `its commits in shard group ${groupId} took ${report?.commitMs} ms, ${late}`
        this.findingsByNode.set(nodeId, { cause: "commits", reason, needsFence: false })
      }
    }
  }

  findingOf(nodeId: number): Finding | undefined {
    return this.findingsByNode.get(nodeId)
  }

  /** Whether a fenced node that sends heartbeats has to stay fenced. The cluster takes it back if the others are no better. */
  mustStayFenced(image: Image, nodeId: number, cause: NodeFailure["cause"] | undefined, stallMsMax: number): boolean {
    const { links, storeMs = 0 } = this.reportOf(nodeId) ?? {}
    if (links === "failing" || (cause === "links" && links === "unknown"))
      return this.isMajoritySound(image, nodeId, (other) => other.links !== "failing")
    if (cause !== "commits") return false
    const stored = groupsOf(image).filter(({ replicas }) => replicas.includes(nodeId))
    if (stored.some((group) => group.replicas.length > 2 && isOffline(image, group))) return false
    return storeMs >= stallMsMax || stored.some((group) => group.primary === nodeId && !isOffline(image, group))
  }

  /** Whether a node that owns no groups shows that it would fail with them. */
  isUnfit(nodeId: number): boolean {
    const { links, storeMs } = this.reportOf(nodeId) ?? {}
    const { slowStoreMs = 0 } = this.evidenceByNode.get(nodeId) ?? {}
    return links === "failing" || (storeMs !== undefined && slowStoreMs >= unfitEvidenceMs)
  }

  private storesSlowly(image: Image, nodeId: number, storeMs: number): boolean {
    if (storeMs <= slowMsMin.store) return false
    return groupsOf(image).some(({ replicas }) => {
      const othersMs = replicas.includes(nodeId) ? this.paceWithout(image, nodeId, replicas) : undefined
      return othersMs !== undefined && isSlow(storeMs, othersMs, slowMsMin.store)
    })
  }

  private reportOf(nodeId: number): HealthReport | undefined {
    const evidence = this.evidenceByNode.get(nodeId)
    return evidence !== undefined && this.nowMs - evidence.reportedAtMs <= reportAgeMsMax ? evidence.report : undefined
  }

  /** The comparison in words, if the other replicas of the node's slowest group are much faster. */
  private lateCommits(image: Image, nodeId: number, { commitMs = 0, slowest, storeMs = 0 }: HealthReport): string | undefined {
    const group = groupOf(image, slowest?.groupId)
    const othersMs = group?.primary === nodeId ? this.paceWithout(image, nodeId, group.replicas) : undefined
    const msMin = storeMs > slowMsMin.store ? slowMsMin.store : slowMsMin.commit
    if (othersMs === undefined || !isSlow(commitMs, othersMs, msMin)) return undefined
    return `while the other replicas took ${othersMs} ms for a write`
  }

  /** How long a majority of the replicas takes for a write without this node; undefined if there is no such majority. */
  private paceWithout(image: Image, nodeId: number, replicas: ReadonlyArray<number>): number | undefined {
    const pacesMs = replicas.flatMap((other) => {
      const report = other !== nodeId && isAlive(image, other) ? this.reportOf(other) : undefined
      return report === undefined ? [] : [Math.max(report.commitMs ?? 0, report.storeMs ?? 0)]
    })
    return pacesMs.sort((left, right) => left - right)[quorumOf(replicas) - 1]
  }

  /** Whether more than half of all machines, without that of this node, are alive and have sound links. */
  private isMajoritySound(image: Image, nodeId: number, isSound: (report: HealthReport) => boolean): boolean {
    const machines = [...image.nodesById.values()].flatMap((node) =>
      machineOf(image, node.nodeId) === node.nodeId ? node.nodeId : []
    )
    const sound = machines.filter(
      (other) => other !== machineOf(image, nodeId) && isAlive(image, other) && isSound(this.reportOf(other) ?? {})
    )
    return sound.length >= quorumOf(machines)
  }
}

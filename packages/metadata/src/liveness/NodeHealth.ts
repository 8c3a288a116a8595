/**
 * What a node measures of itself for the leader's `FailureDetector`: how long its writes wait, and whether its links carry large frames.
 * A healthy cluster pays nothing for it. Probes and empty commits run only while a link is silent or the leader asks for them.
 */
import type { NodeTarget, NodeTransportService } from "@effectmq/network/nodes/NodeTransport"
import type { HealthReport, Measurement } from "@effectmq/schemas/rpc/MetadataRpcs"
import * as Effect from "effect/Effect"
import type { Image } from "../core/image/Image.js"
import { isAlive, machineOf } from "../core/placement/Groups.js"
import type { CommitMeter, NodeHealthService } from "../Metadata.js"
import { uptimeMsNow } from "../time/uptime.js"

export interface NodeHealthParts {
  readonly nodeId: number
  readonly image: () => Image
  readonly transport: Pick<NodeTransportService, "probe" | "silentNodes"> | undefined
  /** The time after which a silent node is fenced. */
  readonly silentMsMax: number
  readonly fork: (effect: Effect.Effect<void>) => void
}

interface ProbedLink {
  beganAtMs: number
  isUnderWay: boolean
  /** The number of failures in a row; undefined before the first result. */
  failures: number | undefined
}

/** Measurements outlast their cause, so that a new leader finds them running. */
const lingerMs = 5_000
const probeEveryMs = 1_000
const probedNodesMax = 6
const failuresMin = 2
/** A probe may take this share of `silentMsMax`. */
const shareOfTimeout = 0.75

export class NodeHealth implements NodeHealthService {
  commitMeter: CommitMeter | undefined
  private readonly linksByNode = new Map<number, ProbedLink>()
  private commitsUntilMs = 0
  private linksUntilMs = 0

  constructor(private readonly parts: NodeHealthParts) {}

  measure(measurement: Measurement | undefined): void {
    if (measurement !== undefined) this.commitsUntilMs = uptimeMsNow() + lingerMs
    if (measurement === "links") this.linksUntilMs = this.commitsUntilMs
  }

  isCutOffFrom(nodeIds: ReadonlyArray<number>): boolean {
    const probed = nodeIds.filter((nodeId) => this.linksByNode.has(nodeId))
    return this.unreached.filter((nodeId) => probed.includes(nodeId)).length * 2 > probed.length + 1
  }

  /** Called before each heartbeat, also while there is no leader. It starts the measurements that are due. */
  report(): HealthReport {
    const { image, transport } = this.parts
    const nowMs = uptimeMsNow()
    const commits = this.commitMeter?.read() ?? {}
    if (nowMs < this.commitsUntilMs && commits.commitMs === undefined) this.commitMeter?.sample()
    const silent = transport?.silentNodes?.().filter((nodeId) => isAlive(image(), nodeId)) ?? []
    if (silent.length > 0 || this.unreached.length > 0) this.linksUntilMs = nowMs + lingerMs
    if (nowMs >= this.linksUntilMs) {
      this.linksByNode.clear()
      return commits
    }
    this.probeLinks(nowMs)
    const reachedCount = [...this.linksByNode.values()].filter(({ failures }) => failures === 0).length
    const isFailing = this.unreached.length * 2 > this.linksByNode.size
    const links = isFailing ? "failing" : reachedCount * 2 >= this.linksByNode.size ? "sound" : "unknown"
    return { ...commits, links, unreached: [...new Set([...this.unreached, ...silent])].slice(0, probedNodesMax) }
  }

  private get unreached(): ReadonlyArray<number> {
    return [...this.linksByNode].flatMap(([nodeId, { failures = 0 }]) => (failures < failuresMin ? [] : [nodeId]))
  }

  /** The live nodes on other machines that follow this one by their ids. */
  private get targets(): ReadonlyArray<NodeTarget> {
    const image = this.parts.image()
    const own = machineOf(image, this.parts.nodeId)
    return [...image.nodesById.values()]
      .flatMap(({ fencedAtMs, nodeId, rpcAddress: address }) =>
        address === undefined || fencedAtMs !== undefined || nodeId === own || machineOf(image, nodeId) !== nodeId
          ? []
          : [{ nodeId, address }]
      )
      .sort((left, right) => Number(left.nodeId < own) - Number(right.nodeId < own) || left.nodeId - right.nodeId)
      .slice(0, probedNodesMax)
  }

  private probeLinks(nowMs: number): void {
    const { linksByNode, parts, targets } = this
    for (const nodeId of linksByNode.keys()) if (!targets.some((one) => one.nodeId === nodeId)) linksByNode.delete(nodeId)
    for (const target of targets) {
      const link = linksByNode.getOrInsert(target.nodeId, { beganAtMs: -probeEveryMs, isUnderWay: false, failures: undefined })
      if (link.isUnderWay || nowMs - link.beganAtMs < probeEveryMs) continue
      link.beganAtMs = nowMs
      link.isUnderWay = true
      const probe = parts.transport?.probe?.(target, parts.silentMsMax * shareOfTimeout) ?? Effect.succeed(true)
      parts.fork(
        Effect.map(probe, (isReached) => {
          link.isUnderWay = false
          link.failures = isReached ? 0 : (link.failures ?? 0) + 1
        })
      )
    }
  }
}

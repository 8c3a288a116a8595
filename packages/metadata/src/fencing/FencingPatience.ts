/**
 * Decides how long the leader waits for a silent node.
 *
 * A fence moves shard groups, and a node that loads them on a starved processor misses heartbeats in turn. With a fixed timeout the nodes then fence
 * each other for ever. So the timeout doubles with each fence that has recently proved needless, but only for a node that was under strain when it
 * fell silent: it had just been given a group, or its heartbeats were already late. A node that fails out of the blue is fenced as fast as ever.
 *
 * Every member keeps this record, so that it outlasts a change of the leader.
 */
import { type GroupTables, groupsOf } from "../core/placement/Groups.js"
import type { Image } from "../core/image/Image.js"

/** A single fence that ends is an ordinary outage. */
const ordinaryFences = 1
const doublingsMax = 3
/** For how long a fence is remembered, in timeouts. */
const memoryTimeouts = 60

export class FencingPatience {
  private fenced = new Set<number>()
  /** Fenced because their process had ended, so not needlessly. */
  private readonly stopped = new Set<number>()
  private needlessAtMs: Array<number> = []
  private epochsByGroup: ReadonlyMap<number, number> = new Map()
  private readonly strainedAtMsByNode = new Map<number, number>()
  private seen: GroupTables | undefined

  constructor(private readonly silentMsMax: number) {}

  /** Notes the fences that have ended and the groups that have begun an epoch since the last call. */
  observe(image: Image, nowMs: number): void {
    if (image.nodesById === this.seen?.nodesById && image.groupsById === this.seen.groupsById) return
    this.seen = { groupsById: image.groupsById, nodesById: image.nodesById }
    const nodes = [...image.nodesById.values()]
    for (const { fencedAtMs, nodeId } of nodes) {
      if (fencedAtMs === undefined && this.fenced.has(nodeId) && !this.stopped.delete(nodeId)) this.needlessAtMs.push(nowMs)
    }
    this.needlessAtMs = this.needlessAtMs.slice(-ordinaryFences - doublingsMax)
    this.fenced = new Set(nodes.flatMap(({ fencedAtMs, nodeId }) => (fencedAtMs === undefined ? [] : [nodeId])))
    const groups = groupsOf(image)
    for (const { epoch, groupId, owner, primary } of groups) {
      if (epoch > (this.epochsByGroup.get(groupId) ?? epoch)) for (const nodeId of [owner, primary]) this.strained(nodeId, nowMs)
    }
    this.epochsByGroup = new Map(groups.map(({ epoch, groupId }) => [groupId, epoch]))
  }

  strained(nodeId: number, nowMs: number): void {
    this.strainedAtMsByNode.set(nodeId, nowMs)
  }

  hasStopped(nodeId: number): void {
    this.stopped.add(nodeId)
  }

  /** The timeout for a node that has been silent for `silentMs`. */
  silentMsMaxOf(nodeId: number, silentMs: number, nowMs: number): number {
    const { silentMsMax } = this
    const calmMs = nowMs - silentMs - (this.strainedAtMsByNode.get(nodeId) ?? Number.NEGATIVE_INFINITY)
    if (calmMs > silentMsMax) return silentMsMax
    const needless = this.needlessAtMs.filter((atMs) => nowMs - atMs < memoryTimeouts * silentMsMax).length
    return silentMsMax * 2 ** Math.max(0, needless - ordinaryFences)
  }
}

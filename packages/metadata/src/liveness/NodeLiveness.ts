/**
 * Which nodes the leader has heard of, and when, and what their clocks say. It begins anew with every leadership: everybody counts as
 * heard then, and nobody's clock is known.
 */
export class NodeLiveness {
  private heardMsByNode = new Map<number, number>()
  /** By how much each node's clock is ahead of this node's uptime. */
  private clockAheadMsByNode = new Map<number, number>()
  private readonly longestGapMsByNode = new Map<number, number>()
  private beganMs = 0
  private readonly fenced = new Set<number>()
  private term = 0
  private lookedMs = 0

  /** This node leads in `term`. */
  begin(term: number, nowMs: number): void {
    if (this.term === term) return
    this.term = term
    this.beganMs = nowMs
    this.lookedMs = nowMs
    this.heardMsByNode = new Map()
    this.clockAheadMsByNode = new Map()
    this.longestGapMsByNode.clear()
    this.fenced.clear()
  }

  /** A look that comes late shows that the leader itself stood still. That time is nobody's silence. */
  looks(nowMs: number, gapMsMax: number): void {
    const lateMs = nowMs - this.lookedMs - gapMsMax
    this.lookedMs = nowMs
    if (lateMs <= 0) return
    for (const [nodeId, heardMs] of this.heardMsByNode) {
      if (!this.fenced.has(nodeId)) this.heardMsByNode.set(nodeId, Math.min(nowMs, heardMs + lateMs))
    }
  }

  /** How it stands in the image: one that is seen for the first time, or was taken back, as when it registers again, counts as heard. */
  stands(nodeId: number, isFenced: boolean, nowMs: number): void {
    if (isFenced) this.fenced.add(nodeId)
    else if (this.fenced.delete(nodeId) || !this.heardMsByNode.has(nodeId)) this.heard(nodeId, nowMs)
  }

  heard(nodeId: number, nowMs: number): void {
    const gapMs = nowMs - (this.heardMsByNode.get(nodeId) ?? nowMs)
    this.longestGapMsByNode.set(nodeId, Math.max(gapMs, this.longestGapMsByNode.get(nodeId) ?? 0))
    this.heardMsByNode.set(nodeId, nowMs)
  }

  /** The longest time between two of its heartbeats since the last call. */
  takeLongestGapMs(nodeId: number): number {
    const gapMs = this.longestGapMsByNode.get(nodeId) ?? 0
    this.longestGapMsByNode.delete(nodeId)
    return gapMs
  }

  /** What its clock says now. */
  clockSays(nodeId: number, clockMs: number, nowMs: number): void {
    this.clockAheadMsByNode.set(nodeId, clockMs - nowMs)
  }

  /**
   * The latest time that the clocks of more than half of these nodes have passed, so that one that is wrong does not count;
   * undefined while not as many are known.
   */
  passedMs(nodeIds: ReadonlyArray<number>, nowMs: number): number | undefined {
    const known = nodeIds.flatMap((nodeId) => this.clockAheadMsByNode.get(nodeId) ?? [])
    const aheadMs = known.sort((left, right) => right - left)[Math.floor(nodeIds.length / 2)]
    return aheadMs === undefined ? undefined : nowMs + aheadMs
  }

  /** Whether a heartbeat of the node has arrived in this leadership. */
  hasSentHeartbeat(nodeId: number): boolean {
    return this.clockAheadMsByNode.has(nodeId)
  }

  /** Heard of in this leadership, within so many ms. */
  isThere(nodeId: number, nowMs: number, withinMs: number): boolean {
    const heardMs = this.heardMsByNode.get(nodeId)
    return heardMs !== undefined && nowMs - heardMs <= withinMs
  }

  silentMs(nodeId: number, nowMs: number): number {
    return nowMs - (this.heardMsByNode.get(nodeId) ?? this.beganMs)
  }
}

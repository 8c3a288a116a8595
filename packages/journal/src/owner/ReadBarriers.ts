/**
 * The owner's barriers for reads, which work like Raft's read index. A barrier passes when a majority of the replicas has answered a ping that
 * was sent after it began. Those replicas had not admitted a later epoch by then, so no later epoch can have committed anything.
 * A ping touches no disk, so it also works while the disks are full or commits are paused.
 */
import { committedIndex } from "../core/Quorum.js"

export interface PingedReplica {
  /** Whether it is connected, and has answered the owner's `hello`. */
  readonly canPing: boolean
  /** The number of the latest ping that it has answered. */
  readonly answeredPing: number
  ping(number: number): void
}

interface Barrier {
  readonly number: number
  readonly resolve: (hasPassed: boolean) => void
  ticksLeft: number
}

/** A barrier fails after this many ticks of the owner. */
const ticksMax = 4

export class ReadBarriers {
  private latest = 0
  /** Oldest first. */
  private readonly waiting: Array<Barrier> = []

  constructor(
    private readonly ownNodeId: number,
    private readonly followers: ReadonlyMap<number, PingedReplica>,
    private readonly voters: () => ReadonlyArray<ReadonlyArray<number>>
  ) {}

  /** Resolves with false at once if too few replicas can be asked. */
  begin(): Promise<boolean> {
    if (this.ofMajority(({ canPing }) => (canPing ? 1 : 0)) < 1) return Promise.resolve(false)
    return new Promise((resolve) => {
      this.waiting.push({ number: ++this.latest, resolve, ticksLeft: ticksMax })
      for (const follower of this.followers.values()) follower.ping(this.latest)
      this.settle()
    })
  }

  /** Called when a replica has answered. */
  settle(): void {
    const answered = this.ofMajority(({ answeredPing }) => answeredPing)
    while (this.waiting[0] !== undefined && this.waiting[0].number <= answered) this.waiting.shift()?.resolve(true)
  }

  tick(): void {
    for (const barrier of this.waiting) barrier.ticksLeft--
    while (this.waiting[0]?.ticksLeft === 0) this.waiting.shift()?.resolve(false)
  }

  failAll(): void {
    for (const { resolve } of this.waiting.splice(0)) resolve(false)
  }

  /** The highest value that a majority of each set of voters has reached. The owner's own replica always counts. */
  private ofMajority(measure: (follower: PingedReplica) => number): number {
    const measureNode = (nodeId: number) => {
      const follower = this.followers.get(nodeId)
      return nodeId === this.ownNodeId ? Number.MAX_SAFE_INTEGER : follower === undefined ? 0 : measure(follower)
    }
    return committedIndex(this.voters(), measureNode, 0)
  }
}

/**
 * Counts the entries that feeds have queued against the memory budget of their node.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { type Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"

const crowdedBytes = 64 * 1024
/** An estimate of the memory of a queued entry beyond its `sizeBytes`. It counts towards the limit of the node. */
const entryBytes = 480

/** The memory that the queues of all feeds of a node share. */
export const feedMemoryOf = ({ of }: Budget, bytesMax = 128 * 1024 * 1024): Allowance => of.feeds.upTo(() => bytesMax)

/** What the queues of one shard group's feeds hold together. */
export class FeedQueues {
  bytes = 0
  private readonly memory: Allowance
  private readonly crowded: Allowance

  constructor(
    private readonly nodeMemory = feedMemoryOf(noBudget),
    { of }: Budget = noBudget
  ) {
    this.memory = nodeMemory.upTo()
    this.crowded = of.crowdedFeed
  }

  /** A group can leave the node while its feeds still hold entries. */
  close(): void {
    this.memory.close()
  }

  /** Both figures are negative for entries that leave. */
  add(bytes: number, entryCount: number): void {
    this.bytes += bytes
    this.memory.change(bytes + entryCount * entryBytes)
  }

  get isFull(): boolean {
    return this.nodeMemory.isFull
  }

  /** What one feed may still queue while all are full. */
  get crowdedBytesMax(): number {
    return Math.max(1, this.crowded.capped(crowdedBytes))
  }
}

/**
 * Counts the QoS 2 identifiers that wait for PUBREL, for one tenant in one shard group. All counts of a node share one allowance.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"

/** About the memory of one identifier. */
export const inboundUseBytes = 150

export class UnreleasedCount {
  private count = 0
  private isClosed = false

  constructor(private readonly memory: Allowance) {}

  add(more: number): void {
    if (this.isClosed) return
    this.count += more
    this.memory.change(more * inboundUseBytes)
  }

  /** The sessions leave this process without ending. */
  close(): void {
    this.add(-this.count)
    this.isClosed = true
  }
}

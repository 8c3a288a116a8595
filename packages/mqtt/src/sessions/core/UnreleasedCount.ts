/**
 * Counts the QoS 2 identifiers that wait for PUBREL, for one tenant in one shard group. They all share the memory of the process, so the
 * limit applies to their sum.
 */
export class UnreleasedCount {
  /** The sum of the counts that are not closed. */
  static inProcess = 0
  private count = 0
  private isClosed = false

  add(more: number): void {
    if (this.isClosed) return
    this.count += more
    UnreleasedCount.inProcess += more
  }

  /** The sessions leave this process without ending. */
  close(): void {
    this.add(-this.count)
    this.isClosed = true
  }
}

/**
 * The messages in the log that an administrator has cancelled for one session. Its feed still reads and counts them, and they are passed over
 * when the feed hands them out. An offset is forgotten once the feed is past it.
 */
import type { DeliveryTotals } from "../SessionPorts.js"

/** They are all in the session's progress record. */
export const cancelledMax = 10_000

interface Feed {
  safePosition(source: number): number
}

export class CancelledMessages {
  private readonly offsetsBySource: Array<Set<number> | undefined> = []
  private size = 0

  constructor(
    private readonly feed: Feed,
    private readonly totals: DeliveryTotals
  ) {}

  /** Those that the feed still counts as waiting. */
  count(): number {
    for (const [source, offsets] of this.offsetsBySource.entries()) {
      if (offsets === undefined) continue
      const position = this.feed.safePosition(source)
      for (const offset of offsets) if (offset < position) this.delete(source, offset)
    }
    return this.size
  }

  has(source: number, offset: number): boolean {
    return this.offsetsBySource[source]?.has(offset) === true
  }

  /** The offset must not be cancelled yet. */
  add(source: number, offset: number): void {
    ;(this.offsetsBySource[source] ??= new Set()).add(offset)
    this.change(1)
  }

  /** Returns whether the offset was cancelled. */
  delete(source: number, offset: number): boolean {
    const wasCancelled = this.offsetsBySource[source]?.delete(offset) === true
    if (wasCancelled) this.change(-1)
    return wasCancelled
  }

  clear(): void {
    this.offsetsBySource.length = 0
    this.change(-this.size)
  }

  /** By source. It is undefined if there are none. */
  stored(): Array<Array<number>> | undefined {
    return this.count() === 0 ? undefined : Array.from(this.offsetsBySource, (offsets) => [...(offsets ?? [])])
  }

  private change(by: number): void {
    this.size += by
    this.totals.queued -= by
  }
}

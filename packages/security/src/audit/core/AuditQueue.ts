/**
 * Audit entries that wait to be stored, and the summaries of repeats.
 *
 * Invariant: every entry that is added is stored by itself or counted in a later one: a summary, or one of kind `dropped`.
 */
import type { AuditEntry } from "@effectmq/schemas/admin/Audit"

export interface AuditQueueLimits {
  readonly waitingMax: number
  /** Different entries of one kind between two summaries. Further ones are counted by kind. */
  readonly differentMax: number
}

export class AuditQueue {
  /** The number of the oldest that waits. */
  firstSequence = 0
  private readonly waiting: Array<AuditEntry> = []
  private readonly repeatsByKind = new Map<string, Map<string, AuditEntry | undefined>>()
  private dropped: AuditEntry | undefined

  constructor(private readonly limits: AuditQueueLimits) {}

  get size(): number {
    return this.waiting.length
  }

  add(entry: AuditEntry): void {
    if (this.waiting.length < this.limits.waitingMax) return void this.waiting.push(entry)
    const count = (this.dropped?.count ?? 0) + (entry.count ?? 1)
    this.dropped = { atMs: entry.atMs, nodeId: entry.nodeId, kind: "dropped", tenant: "", count }
  }

  /** The first is added at once, and its repeats are counted until `summarise`. */
  addOrCount(entry: AuditEntry): void {
    const { atMs, ...same } = entry
    const repeats = this.repeatsByKind.get(entry.kind) ?? new Map<string, AuditEntry | undefined>()
    this.repeatsByKind.set(entry.kind, repeats)
    const count = (key: string, summary: AuditEntry) =>
      void repeats.set(key, { ...summary, count: (repeats.get(key)?.count ?? 0) + 1 })
    const key = JSON.stringify(same)
    if (repeats.has(key)) return count(key, entry)
    if (repeats.size >= this.limits.differentMax) {
      return count("", { atMs, nodeId: entry.nodeId, kind: entry.kind, tenant: "", detail: "too many different ones to name" })
    }
    repeats.set(key, undefined)
    this.add(entry)
  }

  summarise(): void {
    for (const repeats of this.repeatsByKind.values()) for (const summary of repeats.values()) if (summary) this.add(summary)
    this.repeatsByKind.clear()
  }

  oldest(countMax: number): ReadonlyArray<AuditEntry> {
    return this.waiting.slice(0, countMax)
  }

  /** So many of the oldest are stored. */
  remove(count: number): void {
    this.waiting.splice(0, count)
    this.firstSequence += count
    if (this.dropped !== undefined) this.waiting.push(this.dropped)
    this.dropped = undefined
  }
}

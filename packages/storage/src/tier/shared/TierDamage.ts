/**
 * What a node knows about the soundness of one group's objects. It forgets an object once the catalog has changed the object's row.
 */
import type { ObjectRow, TierCatalog } from "./TierCatalog.js"

export class TierDamage {
  /** When each object was last read whole. */
  readonly checkedAtMsByRow = new WeakMap<ObjectRow, number>()
  private readonly suspects = new Set<ObjectRow>()
  private readonly messagesByRow = new Map<ObjectRow, string>()

  constructor(private readonly catalog: TierCatalog) {}

  /** A request has failed that involved these objects. The primary reads them whole in its next pass. */
  suspect(rows: ReadonlyArray<ObjectRow>): void {
    const { messagesByRow } = this.current()
    if (rows.some((row) => messagesByRow.has(row))) return
    for (const row of rows) this.suspects.add(row)
  }

  isDamaged(row: ObjectRow): boolean {
    return this.messagesByRow.has(row)
  }

  isInDoubt(row: ObjectRow): boolean {
    return this.suspects.has(row) || this.isDamaged(row)
  }

  /** `message` is undefined for a sound object. */
  checked(row: ObjectRow, message: string | undefined, nowMs: number): void {
    this.checkedAtMsByRow.set(row, nowMs)
    this.suspects.delete(row)
    if (message === undefined) this.messagesByRow.delete(row)
    else this.messagesByRow.set(row, message)
  }

  /** Forgets the objects that were deleted or replaced, and returns the others. */
  current(): { readonly suspects: ReadonlyArray<ObjectRow>; readonly messagesByRow: ReadonlyMap<ObjectRow, string> } {
    const { catalog, messagesByRow, suspects } = this
    for (const row of suspects) if (!catalog.has(row)) suspects.delete(row)
    for (const row of messagesByRow.keys()) if (!catalog.has(row)) messagesByRow.delete(row)
    return { suspects: [...suspects], messagesByRow }
  }
}

/**
 * Writes the snapshots of producers that cannot wait for the next maintenance, because retention may remove their batches at any moment.
 *
 * Invariant: one round is under way at a time, and a large round is followed by a pause. So the snapshots of a busy partition with many
 * producers take a bounded share of the disk.
 */
import type { Time } from "@effectmq/runtime/clock/Time"

/** A round is followed by a pause of one millisecond for each so many bytes. */
const bytesPerMs = 4096

export class UrgentSnapshots<Table> {
  private readonly due = new Set<Table>()
  private isBusy = false

  constructor(
    private readonly time: Pick<Time, "after" | "afterTick">,
    /** Calls `done` with the size of the snapshots once they are stored or refused. */
    private readonly save: (tables: ReadonlyArray<Table>, done: (sizeBytes: number) => void) => void
  ) {}

  request(table: Table): void {
    this.due.add(table)
    if (this.isBusy) return
    this.isBusy = true
    this.time.afterTick(this.next)
  }

  private readonly next = (): void => {
    this.isBusy = this.due.size > 0
    if (!this.isBusy) return
    const tables = [...this.due]
    this.due.clear()
    this.save(tables, (sizeBytes) => {
      if (sizeBytes < bytesPerMs) this.time.afterTick(this.next)
      else this.time.after(sizeBytes / bytesPerMs, this.next)
    })
  }
}

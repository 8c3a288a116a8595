/**
 * Removes batches of numbered source ids once their senders have released them. Without that, the publishes of clients would fill the table
 * and evict the ids of dead letters and delayed messages.
 */
import { senderOf } from "./NumberedSource.js"
import type { SourceId } from "./SourceId.js"
import type { WriterTime } from "../tables/StateWriter.js"
import type { SourceBatch } from "./SourceBatch.js"
import { highestIdOf, type IdBlock, isAllNumbered } from "./SourceIdSet.js"

const sweepMs = 250
/** A sender that has crashed releases nothing. Sweeps are counted instead of time, so a jump of the clock removes no id. */
const keptSweepsMax = 3_600_000 / sweepMs

export interface BatchOwner {
  remove(number: number): void
}

export class NumberedBatches {
  private readonly batchesByNumber = new Map<number, { owner: BatchOwner; batch: SourceBatch; sweep: number }>()
  private readonly releasesBySender = new Map<string, { before: SourceId; sweep: number }>()
  private sweepCount = 0
  private isSweepDue = false
  /** A batch has begun since the sweep was scheduled. */
  private isBusy = false
  /** The sweep waits for the next batch, so that its removals share that batch's sync. */
  private isSweepWaiting = false

  constructor(private readonly time: WriterTime) {}

  /** Follows a change of the table. An undefined batch has been removed. */
  put(owner: BatchOwner, number: number, batch: SourceBatch | undefined): void {
    if (batch === undefined) this.batchesByNumber.delete(number)
    else if (batch.blocks !== undefined) this.batchesByNumber.set(number, { owner, batch, sweep: this.sweepCount })
  }

  /** The sender of this id will not repeat any message with a lower number. */
  release(before: SourceId): void {
    this.releasesBySender.set(senderOf(before), { before, sweep: this.sweepCount })
    if (this.isSweepDue) return
    this.isSweepDue = true
    this.isBusy = false
    this.time.after(sweepMs, () => {
      if (!this.isBusy) return this.sweep()
      this.isSweepWaiting = true
      const { sweepCount } = this
      this.time.after(sweepMs, () => this.sweepCount === sweepCount && this.sweep())
    })
  }

  /** The table is about to write a new batch. */
  beforeBatch(): void {
    this.isBusy = true
    if (this.isSweepWaiting) this.sweep()
  }

  private sweep(): void {
    this.isSweepDue = this.isSweepWaiting = false
    const oldestKept = ++this.sweepCount - keptSweepsMax
    for (const [number, { batch, owner, sweep }] of this.batchesByNumber) {
      if (batch.state === "writing") continue
      if (!isAllNumbered(batch)) this.batchesByNumber.delete(number)
      else if (sweep < oldestKept || batch.blocks?.every(this.isReleased)) owner.remove(number)
    }
    for (const [sender, { sweep }] of this.releasesBySender) if (sweep < oldestKept) this.releasesBySender.delete(sender)
  }

  private readonly isReleased = (block: IdBlock): boolean => {
    const release = this.releasesBySender.get(senderOf(block.first))
    return release !== undefined && highestIdOf(block) < release.before
  }
}

/**
 * Writes the tombstones of offsets whose topic was deleted. One topic can have offsets in every group, so it writes them in steps.
 *
 * Invariant: a group's tombstones are written before its next commit, which may be for a new topic of the same name.
 * Tombstones that a crash loses are written by the next start.
 */
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { offsetKey } from "../core/GroupRecords.js"
import type { CoordinatorLog } from "../CoordinatorLog.js"

export const tombstonesPerWrite = 256

type Removed = readonly [topic: string, partitions: ReadonlyMap<number, unknown>]

export class OffsetTombstones {
  private readonly removedByGroup = new Map<string, Array<Removed>>()
  private isRunning = false

  constructor(private readonly log: Pick<CoordinatorLog, "write">) {}

  add(groupId: string, removed: Removed): void {
    if (this.removedByGroup.get(groupId)?.push(removed) === undefined) this.removedByGroup.set(groupId, [removed])
  }

  /** Begins to write the tombstones that were added. */
  start(): void {
    if (this.isRunning) return
    this.isRunning = true
    runInSteps("kafka.offset-tombstones", this.writeAll())
  }

  stop(): void {
    this.removedByGroup.clear()
  }

  /** Writes the tombstones of one group now. */
  writeOf(groupId: string): void {
    const removed = this.removedByGroup.get(groupId)
    if (removed === undefined) return
    this.removedByGroup.delete(groupId)
    const records = removed.flatMap(([topic, partitions]) =>
      Array.from(partitions.keys(), (partition) => [offsetKey(groupId, topic, partition), undefined] as const)
    )
    for (let at = 0; at < records.length; at += tombstonesPerWrite)
      this.log.write(records.slice(at, at + tombstonesPerWrite), () => {})
  }

  private *writeAll(): Generator<void> {
    for (const groupId of this.removedByGroup.keys()) yield this.writeOf(groupId)
    this.isRunning = false
  }
}

/**
 * Writes the tombstones of some offsets of one group, and drops each offset when its tombstone is durable. A large removal writes a portion
 * at a time, and the next one when that is durable.
 *
 * Invariant: the group calls `writeRest` before any other write, so the log has the same order as if all had been written at once.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import type { OffsetPlace } from "../core/GroupOffsets.js"
import { groupKey, offsetKey } from "../core/GroupRecords.js"
import type { CoordinatorLog, KeyedRecord, Written } from "../CoordinatorLog.js"
import { tombstonesPerWrite } from "./OffsetTombstones.js"

const tombstonesPerPortion = 16 * tombstonesPerWrite

export interface RemovalOptions {
  readonly groupId: string
  readonly places: ReadonlyArray<OffsetPlace>
  /** Whether the group's own record is removed after the offsets. */
  readonly removesGroup: boolean
  isClosed(): boolean
  onRemoved(places: ReadonlyArray<OffsetPlace>): void
  readonly done: Written
}

export class OffsetRemoval {
  private readonly count: number
  private writtenCount = 0
  private failure: StorageError | undefined = undefined

  /** There must be something to remove. */
  constructor(
    private readonly log: Pick<CoordinatorLog, "write">,
    private readonly options: RemovalOptions
  ) {
    this.count = options.places.length + Number(options.removesGroup)
  }

  writePortion(): void {
    this.writeUntil(Math.min(this.count, this.writtenCount + tombstonesPerPortion))
  }

  writeRest(): void {
    this.writeUntil(this.count)
  }

  /** In pieces: all of them may be more than a batch holds. */
  private writeUntil(end: number): void {
    const { done, groupId, isClosed, onRemoved, places } = this.options
    while (this.writtenCount < end) {
      const to = Math.min(end, this.writtenCount + tombstonesPerWrite)
      const piece = places.slice(this.writtenCount, to)
      const records = piece.map(({ partition, topic }): KeyedRecord => [offsetKey(groupId, topic, partition), undefined])
      if (to > places.length) records.push([groupKey(groupId), undefined])
      this.writtenCount = to
      this.log.write(records, (error) => {
        if (isClosed()) return
        this.failure ??= error
        if (error === undefined) onRemoved(piece)
        if (to === this.count) done(this.failure)
        else if (to === this.writtenCount) this.writePortion()
      })
    }
  }
}

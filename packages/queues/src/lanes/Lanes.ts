/**
 * The ready messages of a queue, in one lane for each priority. A lane is created when its priority is first used.
 */
import type { Entry } from "../delivery/Entry.js"
import { Lane, type LaneOwner } from "./Lane.js"
import type { QueueMemory } from "../scheduling/QueueMemory.js"
import type { QueueDeclaration } from "../Queue.js"
import { queueChanges } from "../scheduling/QueueChanges.js"
import type { QueueMessage } from "../messages/QueueMessage.js"
import type { QueueSettings } from "../QueueSettings.js"
import type { QueueStorage } from "../QueueStorage.js"
import { work, workUnits } from "../scheduling/Work.js"
import { lanePriorityOf } from "./admission.js"
import { expiryOf } from "../delivery/messageExpiry.js"

/** `readyCount` and `readyBytes` are the sums over all lanes. */
export abstract class Lanes implements LaneOwner {
  /** Highest priority first. */
  protected lanes: ReadonlyArray<Lane> = []
  protected readyCount = 0
  protected readyBytes = 0
  settings: QueueSettings

  constructor(
    readonly declaration: QueueDeclaration,
    protected readonly budget: QueueMemory,
    protected readonly storage: QueueStorage
  ) {
    this.settings = declaration.settings
  }

  abstract readonly mayLoad: boolean
  abstract wake(): void

  expiresAtMs(message: QueueMessage, arrivedAtMs: number): number {
    return expiryOf(this.settings, message, arrivedAtMs)
  }

  lost(count: number, bytes: number): void {
    this.readyCount -= count
    this.readyBytes -= bytes
    queueChanges.count++
  }

  /** See `Lane.fetch`. All entries must be of one lane. */
  fetch(entries: ReadonlyArray<Entry>, callback: (messagesByOffset: ReadonlyMap<number, QueueMessage>) => void): void {
    this.laneWith(entries[0]).fetch(entries, callback)
  }

  protected waitsForStore(): boolean {
    return this.lanes.some((lane) => lane.length > 0 && lane.first() === undefined)
  }

  /** The lane for a message with this priority. */
  protected laneOf(priority: number): Lane {
    const { priorityMax } = this.settings
    if (priorityMax === 0 && this.lanes.length === 1) return this.lanes[0] as Lane
    return this.lane(lanePriorityOf(this.declaration.kind, priorityMax, priority))
  }

  protected laneWith(entry: Entry): Lane {
    return this.lanes.length === 1 ? (this.lanes[0] as Lane) : this.lane(entry.lane)
  }

  protected lane(priority: number): Lane {
    let index = 0
    while (index < this.lanes.length && (this.lanes[index] as Lane).priority > priority) index++
    const known = this.lanes[index]
    if (known?.priority === priority) return known
    work.units += workUnits.newLane
    const lane = new Lane(priority, this, this.budget, this.declaration.kind === "quorum" && this.declaration.durable)
    const stored = this.storage.lane(priority, lane)
    if (stored !== undefined) {
      lane.store = stored.store
      lane.restore(stored.fromOffset, stored.count, stored.bytes)
      this.readyCount += stored.count
      this.readyBytes += stored.bytes
    }
    this.lanes = this.lanes.toSpliced(index, 0, lane)
    return lane
  }

  /** Takes the first entry of its lane. */
  protected take(entry: Entry): Entry {
    this.laneWith(entry).take()
    this.readyCount--
    this.readyBytes -= entry.bodySize
    return entry
  }

  protected giveBack(entry: Entry): void {
    this.laneWith(entry).giveBack(entry)
    this.readyCount++
    this.readyBytes += entry.bodySize
  }
}

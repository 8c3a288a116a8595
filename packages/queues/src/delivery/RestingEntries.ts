/**
 * Messages of a quorum queue that came back and rest before they are given out again (`x-delayed-retry-type`).
 *
 * Those that rest equally long are due in the order in which they came, so a row for each length needs no sorting.
 */
import { toleranceMs } from "@effectmq/runtime/clock/Agreement"
import type { Entry } from "./Entry.js"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { QueueSettings } from "../QueueSettings.js"

interface Resting {
  readonly entry: Entry
  readonly dueMs: number
}

/** How long a message rests that came back: longer with each failure. `failed`: this time something went wrong. */
export const restMsOf = ({ retryDelay }: QueueSettings, failures: number, failed: boolean): number => {
  if (retryDelay === undefined || (retryDelay.after !== "all" && (retryDelay.after === "failed") !== failed)) return 0
  return Math.min(retryDelay.minMs * Math.max(1, failures), retryDelay.maxMs)
}

export class RestingEntries {
  count = 0
  /** Absent while no message rests. */
  private rowByRestMs: Map<number, Fifo<Resting>> | undefined

  /** When the next one is due; Infinity: none is. */
  get dueMs(): number {
    let dueMs = Number.POSITIVE_INFINITY
    if (this.rowByRestMs === undefined) return dueMs
    for (const row of this.rowByRestMs.values()) dueMs = Math.min(dueMs, (row.at(0) as Resting).dueMs)
    return dueMs
  }

  add(entry: Entry, restMs: number, nowMs: number): void {
    this.rowByRestMs ??= new Map()
    let row = this.rowByRestMs.get(restMs)
    if (row === undefined) {
      row = new Fifo()
      this.rowByRestMs.set(restMs, row)
    }
    this.count++
    row.push({ entry, dueMs: nowMs + restMs })
  }

  takeDue(nowMs: number, take: (entry: Entry) => void): void {
    if (this.rowByRestMs === undefined) return
    for (const [restMs, row] of this.rowByRestMs) {
      // A due time further away than the rest itself was set by a clock that has gone back since.
      const isDue = ({ dueMs }: Resting) => dueMs <= nowMs || dueMs > nowMs + restMs + toleranceMs
      for (; row.length > 0 && isDue(row.at(0) as Resting); this.count--) take((row.shift() as Resting).entry)
      if (row.length === 0) this.rowByRestMs.delete(restMs)
    }
    if (this.count === 0) this.rowByRestMs = undefined
  }
}

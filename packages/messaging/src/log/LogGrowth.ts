/**
 * Lets the readers of a busy log store their progress between the ticks of their timers. The part of the log that a recovery must read then
 * does not grow with the rate of messages.
 */
import type { Time } from "@effectmq/runtime/clock/Time"

/** Listeners are called each time that the log has grown by this many offsets. */
export const tailOffsetsMax = 16_384

/** Writing a record costs as much as a few messages. */
const offsetsPerRecord = 64

/** Writing this many unacknowledged or queued messages of a reader costs about as much as the rest of its record. */
export const heldMessagesPerRecord = 16

/** Whether writing so many records costs little beside the messages by which the log has grown. */
export const isWorthSaving = (growth: number, recordCount: number): boolean => growth >= offsetsPerRecord * recordCount

/** The number of offsets between two positions in all sources. */
export const growthBetween = (earlier: ReadonlyArray<number>, later: ReadonlyArray<number>): number =>
  later.reduce((sum, offset, source) => sum + offset - (earlier[source] ?? 0), 0)

export class LogGrowth {
  private listeners: ReadonlyArray<() => void> = []
  private offsetsLeft = tailOffsetsMax

  constructor(private readonly time: Time) {}

  listen(listener: () => void): void {
    this.listeners = [...this.listeners, listener]
  }

  noteEntry(): void {
    if (--this.offsetsLeft === 0) this.notify()
  }

  stop(): void {
    this.listeners = []
  }

  private notify(): void {
    this.offsetsLeft = tailOffsetsMax
    this.time.afterTick(() => {
      for (const listener of this.listeners) listener()
    })
  }
}

/**
 * Decides when a group announces its changed routes. An announcement costs a message to every process and a confirmation from each,
 * however many changes it has.
 *
 * Changes gather while the previous announcement is unconfirmed. In a large cluster they also gather during a pause after each announcement,
 * but only while clients subscribe at the same time. A single client that waits for each SUBACK is therefore not slowed down.
 *
 * Invariant: a change waits for at most `gatherMsMax`.
 */
import type { Time } from "@effectmq/runtime/clock/Time"

export interface RouteBatchesParts {
  readonly time: Pick<Time, "after">
  /** The number of processes that get an announcement. */
  readonly processCount: () => number
  /** Sends all changes that wait, and calls `sent`. */
  readonly send: () => void
  /** Calls `offer` again at the end of the tick, if there are changes. */
  readonly wake: () => void
}

const gatherMsMax = 20
/** With so few processes, an announcement costs too little to delay a SUBACK for it. */
const unpausedProcessesMax = 4
const pauseMsPerProcess = 2

export class RouteBatches {
  private stopGathering: (() => void) | undefined
  private stopPause: (() => void) | undefined
  private hasOverlap = false

  constructor(private readonly parts: RouteBatchesParts) {}

  get isGathering(): boolean {
    return this.stopGathering !== undefined
  }

  /** A client has begun to wait for its routes while another one was waiting. */
  overlapped(): void {
    this.hasOverlap = true
  }

  /** There are changes. `isConfirmed`: every online group has confirmed the previous announcement. */
  offer(isConfirmed: boolean): void {
    const { send, time } = this.parts
    if (!isConfirmed) this.overlapped()
    if (isConfirmed && this.stopPause === undefined) send()
    else this.stopGathering ??= time.after(gatherMsMax, send)
  }

  sent(): void {
    const { processCount, time, wake } = this.parts
    const pauseMs = this.hasOverlap ? Math.min(gatherMsMax, (processCount() - unpausedProcessesMax) * pauseMsPerProcess) : 0
    this.hasOverlap = false
    this.stop()
    if (pauseMs <= 0) return
    this.stopPause = time.after(pauseMs, () => {
      this.stopPause = undefined
      if (this.isGathering) wake()
    })
  }

  stop(): void {
    this.stopGathering?.()
    this.stopPause?.()
    this.stopGathering = this.stopPause = undefined
  }
}

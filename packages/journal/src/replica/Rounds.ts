/**
 * Background steps that run side by side, each one round at a time, and that can be paused together. A round that fails is tried again later.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import { WaitTimer } from "../core/WaitTimer.js"
import { asStorageError } from "../storageCalls.js"

/** Starts a round; undefined if there is nothing to do. */
type Step = () => Promise<void> | undefined

interface Lane {
  readonly step: Step
  readonly timer: WaitTimer
  running?: Promise<void> | undefined
  retry?: ReturnType<typeof setTimeout> | undefined
  error?: StorageError | undefined
}

const retryMs = 200

export class Rounds {
  private readonly lanes: ReadonlyArray<Lane>
  private pauses = 0

  constructor(
    steps: ReadonlyArray<Step>,
    private readonly ended: () => void,
    private readonly warn: (message: string) => void
  ) {
    this.lanes = steps.map((step) => ({ step, timer: new WaitTimer() }))
  }

  get fault(): StorageError | undefined {
    return this.lanes.find(({ error }) => error !== undefined)?.error
  }

  /** How long a round of the step with this index currently takes; undefined if it has had none lately. */
  roundMsOf(index: number): number | undefined {
    return this.lanes[index]?.timer.read(performance.now())
  }

  wake(): void {
    for (const lane of this.lanes) {
      if (this.pauses > 0 || lane.running !== undefined || lane.retry !== undefined) continue
      lane.running = lane.step()?.then(
        () => this.end(lane, undefined),
        (cause) => this.end(lane, asStorageError(cause))
      )
      if (lane.running === undefined) lane.error = undefined
      else lane.timer.begin(performance.now())
    }
  }

  /** Resolves when no round runs. */
  pause(): Promise<unknown> {
    this.pauses++
    return Promise.all(this.lanes.map(({ running }) => running))
  }

  resume(): void {
    this.pauses--
    this.wake()
  }

  private end(lane: Lane, error: StorageError | undefined): void {
    if (error !== undefined) {
      if (this.fault === undefined) this.warn(`a replica cannot write, and keeps trying: ${error.message}`)
      lane.retry = setTimeout(() => {
        lane.retry = undefined
        this.wake()
      }, retryMs)
    }
    lane.timer.end(performance.now())
    lane.error = error
    lane.running = undefined
    this.ended()
    this.wake()
  }
}

/**
 * Keeps the newest state of many things in one compacted shard. What has changed by the end of a tick is written in one round; what changes
 * while that is on its way waits for the next, which has the newest state of it.
 *
 * Invariants
 * - What a round could not write is written again, before anything newer of the same thing.
 * - Things share a batch only within the engine's limit. So a thing is refused as too large only if its own records are.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { batchLimitsOf } from "@effectmq/storage/batches/batchLimitsOf"
import { asLent } from "@effectmq/storage/batches/FrameMemory"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"

/** The clock and timers of a writer. They are passed in, so that a simulation can control them. */
export interface WriterTime {
  nowMs(): number
  afterTick(task: () => void): void
  after(delayMs: number, task: () => void): unknown
}

const retryMs = 1000

/** `W`: what has to be told of one thing once its records are written, or refused. */
export interface ChangedState<W> {
  readonly hasChanged: boolean
  /** Gives the builder the records of all that has changed, and after those of each thing what is to be told of it. */
  records(builder: RecordBatchBuilder, nowMs: number): Iterable<W>
  /** If it is true after `records`, the round continues with another call in the next turn. No thing may appear twice in a round. */
  readonly continuesRound?: boolean
  /** Told at once where their batch begins, unless the shard has refused it already. */
  appended?(writes: ReadonlyArray<W>, baseOffset: number): void
  written(writes: ReadonlyArray<W>): void
  /** They have changed still: they are asked for again in a while. */
  refused(writes: ReadonlyArray<W>, error: StorageError): void
}

export class StateWriter<W> {
  private readonly builder = new RecordBatchBuilder()
  private waiters: Array<(ok: boolean) => void> = []
  private isScheduled = false
  /** Rounds on their way. */
  private rounds = 0
  /** A round was refused; the next waits a while. */
  isResting = false

  constructor(
    private readonly shard: Shard,
    private readonly time: WriterTime,
    private readonly state: ChangedState<W>
  ) {}

  /** Whether every change is written and answered. */
  get isIdle(): boolean {
    return this.rounds === 0 && this.waiters.length === 0 && !this.state.hasChanged
  }

  /** To be called when anything has changed. */
  schedule(): void {
    if (this.isScheduled || this.isResting || this.rounds > 0) return
    this.isScheduled = true
    this.time.afterTick(() => {
      if (this.isScheduled) this.flush()
    })
  }

  /** Called when everything that has changed until now is durable, or has failed once. */
  whenWritten(callback: (ok: boolean) => void): void {
    if (!this.state.hasChanged && this.rounds === 0) {
      callback(true)
    } else {
      this.waiters.push(callback)
      this.schedule()
    }
  }

  /** Writes what has changed without waiting for anything: also the last thing before the engine closes. */
  flush(): void {
    const { builder, state, waiters } = this
    this.isScheduled = false
    this.waiters = []
    this.rounds++
    let isWritten = true
    // Held up by one until every batch of this round has been handed in.
    let open = 1
    const finish = () => {
      if (--open > 0) return
      this.rounds--
      for (const waiter of waiters) waiter(isWritten)
      if (state.hasChanged || this.waiters.length > 0) this.schedule()
    }
    let writes: Array<W> = []
    const append = (count = builder.count) => {
      const batch = writes
      writes = []
      if (count === 0) {
        state.written(batch)
        return
      }
      open++
      const records = count < builder.count ? builder.finishFirst(count) : builder.finish()
      const baseOffset = this.shard.append(asLent(records, this.shard), (error) => {
        if (error === undefined) {
          state.written(batch)
        } else {
          isWritten = false
          state.refused(batch, error)
          this.rest()
        }
        finish()
      })
      if (baseOffset >= 0) state.appended?.(batch, baseOffset)
    }
    const encode = () => {
      const { fullBytes, sharedBytesMax } = batchLimitsOf(this.shard)
      let countBefore = 0
      for (const write of state.records(builder, this.time.nowMs())) {
        if (countBefore > 0 && builder.sizeBytes > sharedBytesMax) append(countBefore)
        writes.push(write)
        if (builder.sizeBytes >= fullBytes) append()
        countBefore = builder.count
      }
      append()
      if (state.continuesRound === true) this.time.afterTick(encode)
      else finish()
    }
    encode()
  }

  private rest(): void {
    if (this.isResting) return
    this.isResting = true
    this.time.after(retryMs, () => {
      this.isResting = false
      this.schedule()
    })
  }
}

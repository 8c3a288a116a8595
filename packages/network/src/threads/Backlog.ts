/**
 * Bounds the work that waits between the main thread and a socket thread. The side that is too far ahead blocks until the other has caught up.
 * A fan-out thereby slows its publishers, as it does when the main thread writes to the sockets itself.
 *
 * Invariants
 * - A socket thread never waits while the main thread does.
 * - The main thread waits briefly, for a bounded part of each second, and never twice for a thread that has made no progress in between.
 */

export const backlogUnitsMax = 4096

const waitMsMax = 20
/** This bound applies to the waits for all threads together. */
export const waitedMsPerSecondMax = 400

/** The slots of the shared array: the units that each side has yet to handle, and whether the main thread is waiting. */
const [ofMain, ofThread, isMainWaiting] = [0, 1, 2]

export const makeBacklogCounters = (): Int32Array => new Int32Array(new SharedArrayBuffer(3 * Int32Array.BYTES_PER_ELEMENT))

export abstract class Backlog {
  constructor(
    protected readonly counters: Int32Array,
    private readonly own: number,
    private readonly other: number
  ) {}

  /** Whether the other side has too much to do. */
  get isFull(): boolean {
    return Atomics.load(this.counters, this.other) > backlogUnitsMax
  }

  noteSent(units: number): void {
    Atomics.add(this.counters, this.other, units)
  }

  noteHandled(units: number): void {
    if (Atomics.sub(this.counters, this.own, units) > backlogUnitsMax) Atomics.notify(this.counters, this.own)
  }

  abstract waitIfFull(): void

  /** Returns after the other side has made progress, or after the time. */
  protected waitOnce(timeoutMs: number): void {
    const units = Atomics.load(this.counters, this.other)
    if (units > backlogUnitsMax) Atomics.wait(this.counters, this.other, units, timeoutMs)
  }
}

/** The time that the main thread has waited in the current second. */
export class WaitedTime {
  sinceMs = 0
  waitedMs = 0
}

export class MainBacklog extends Backlog {
  /** The thread's backlog as it would be if the thread had handled nothing since the latest wait in vain. */
  private stuckUnits: number | undefined

  constructor(
    counters: Int32Array,
    private readonly time: WaitedTime
  ) {
    super(counters, ofMain, ofThread)
  }

  override noteSent(units: number): void {
    super.noteSent(units)
    if (this.stuckUnits !== undefined) this.stuckUnits += units
  }

  waitIfFull(): void {
    const { counters, time } = this
    const units = Atomics.load(counters, ofThread)
    if (units === this.stuckUnits) return
    this.stuckUnits = undefined
    if (units <= backlogUnitsMax) return
    const beganMs = performance.now()
    if (beganMs - time.sinceMs >= 1000) Object.assign(time, { sinceMs: beganMs, waitedMs: 0 })
    const untilMs = beganMs + Math.min(waitMsMax, waitedMsPerSecondMax - time.waitedMs)
    if (untilMs <= beganMs) return
    Atomics.store(counters, isMainWaiting, 1)
    Atomics.notify(counters, ofMain)
    let nowMs = beganMs
    for (; this.isFull && nowMs < untilMs; nowMs = performance.now()) this.waitOnce(untilMs - nowMs)
    Atomics.store(counters, isMainWaiting, 0)
    time.waitedMs += nowMs - beganMs
    if (Atomics.load(counters, ofThread) === units) this.stuckUnits = units
  }
}

/** A socket thread may miss the notification that the main thread has begun to wait, so it looks again after this time. */
const recheckMs = 5

export class ThreadBacklog extends Backlog {
  constructor(counters: Int32Array) {
    super(counters, ofThread, ofMain)
  }

  waitIfFull(): void {
    while (this.isFull && Atomics.load(this.counters, isMainWaiting) === 0) this.waitOnce(recheckMs)
  }
}

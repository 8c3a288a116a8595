/**
 * Writes every connection that has gathered output, once per tick: after all sockets that were readable have been handled.
 *
 * `setImmediate` runs right behind the poll phase that called the handlers, so a message waits for the rest of its batch and
 * not longer. When very many connections are dirty they are written at once, which bounds the slabs in use.
 *
 * One write to the disk can release answers for tens of thousands of connections, and each costs a system call. Once a tick has written to
 * many connections, the short outputs of the others are therefore postponed to the next ticks.
 *
 * While ticks bring only a chunk or two there is no batch to wait for: what a chunk has caused is written as soon as it has been
 * handled. After some chunks one tick is done the other way again, to see how many chunks a tick brings by now.
 */
import { LargeTurns } from "./LargeTurns.js"
import { WorkTurns } from "./WorkTurns.js"

export interface Flushable {
  /** In the list of this tick. */
  dirty: boolean
  flushGathered(): void
  /** Keeps the gathered output without a slab until the next `flushGathered`. Returns false if the output must not wait. */
  postponeGathered?(): boolean
}

/** A tick writes to this many connections before it postpones any. */
export const promptWritesPerTick = 512
/** It also writes to this many of the postponed ones. */
export const postponedWritesPerTick = 512

const dirtyMax = 1024
/** A tick of no more chunks is a quiet one. */
const quietChunksMax = 2
/** How many chunks are answered at once after a quiet tick. */
const atOnceChunks = 64

export class TickFlush {
  private dirty: Array<Flushable> = []
  private spare: Array<Flushable> = []
  private readonly postponed = new Set<Flushable>()
  /** The connections that were flushed since the last end of a tick. */
  private writes = 0
  private scheduled = false
  /** Chunks since the last end of a tick, but for those that were answered at once. */
  private chunks = 0
  /** Chunks that are still to be answered at once. */
  private atOnce = 0
  private inChunk = false
  private readonly run = (): void => {
    this.scheduled = false
    if (this.chunks > 0 && this.chunks <= quietChunksMax) this.atOnce = atOnceChunks
    this.chunks = 0
    this.flushAll()
    this.writes = 0
    if (this.postponed.size > 0) this.flushPostponed()
  }

  /** Of the connections that this flushes. */
  readonly large: LargeTurns
  readonly work: WorkTurns

  /**
   * @param schedule runs a function at the end of the tick; the memory network has its own
   * @param largeBytes bytes of large messages in one turn
   * @param nowMs without a clock, turns end by counted work alone
   */
  constructor(
    private readonly schedule: (run: () => void) => void,
    largeBytes?: number,
    nowMs: () => number = () => 0
  ) {
    this.large = new LargeTurns(schedule, largeBytes)
    this.work = new WorkTurns(schedule, nowMs)
  }

  /** Called while the connection's output is being written: this never flushes the connection itself. */
  mark(connection: Flushable): void {
    if (this.dirty.length >= dirtyMax) this.flushAll()
    connection.dirty = true
    this.dirty.push(connection)
    if (!this.inChunk || this.atOnce === 0) this.scheduleRun()
  }

  /** A received chunk is handled between these two. */
  beginChunk(): void {
    this.inChunk = true
  }

  endChunk(): void {
    this.inChunk = false
    if (this.atOnce === 0) {
      this.chunks++
    } else {
      this.atOnce--
      this.flushAll()
    }
  }

  /** Runs something after the current turn, in the order of the flushes. */
  later(run: () => void): void {
    this.schedule(run)
  }

  flushAll(): void {
    const batch = this.dirty
    this.dirty = this.spare
    for (let i = 0; i < batch.length; i++) {
      const connection = batch[i] as Flushable
      connection.dirty = false
      if (this.writes++ >= promptWritesPerTick && connection.postponeGathered?.() === true) this.postponed.add(connection)
      else connection.flushGathered()
    }
    batch.length = 0
    this.spare = batch
    if (this.postponed.size > 0) this.scheduleRun()
  }

  private flushPostponed(): void {
    let left = postponedWritesPerTick
    for (const connection of this.postponed) {
      if (left-- === 0) return
      this.postponed.delete(connection)
      connection.flushGathered()
    }
  }

  private scheduleRun(): void {
    if (this.scheduled) return
    this.scheduled = true
    this.schedule(this.run)
  }
}

export const eventLoopFlush = (): TickFlush =>
  new TickFlush(
    (run) => void setImmediate(run),
    undefined,
    () => Math.floor(performance.now())
  )

/** The one of all sockets of the process. */
export const socketFlush = eventLoopFlush()

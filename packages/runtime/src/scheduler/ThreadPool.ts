/**
 * Limits the long calls that the broker makes in Node's thread pool. Writes and syncs do not pass through it.
 *
 * Invariants, in a pool of at least three threads
 * - Long calls leave a quarter of the threads free, so that a write or a sync never queues behind them.
 * - Calls of one kind leave one more thread to the other kinds, so that they stop no other kind even if they hang.
 * - Waiting kinds take turns. Calls of one kind start in the order of their arrival.
 */
import { env } from "node:process"
import { Fifo } from "../collections/Fifo.js"
import { processScheduler, type Scheduler } from "./Scheduler.js"

export type CallKind = "read" | "hash" | "compression" | "lookup"

interface Calls {
  running: number
  /** The callers limit how many calls they have in flight. */
  readonly waiting: Fifo<() => void>
}

const noCalls = (): Calls => ({ running: 0, waiting: new Fifo() })

export class ThreadPool {
  private running = 0
  private readonly runningMax: number
  private readonly runningPerKindMax: number
  /** More lookups would keep reads waiting while a name server is silent. */
  private readonly lookupsMax: number
  private readonly callsByKind = { read: noCalls(), hash: noCalls(), compression: noCalls(), lookup: noCalls() }
  /** The kind that has gone longest without a turn comes first. */
  private readonly turns = Object.values(this.callsByKind)

  constructor(threads: number) {
    this.runningMax = Math.max(1, Math.floor(0.75 * threads))
    this.runningPerKindMax = Math.max(1, this.runningMax - 1)
    this.lookupsMax = Math.max(2, Math.floor(threads / 3))
  }

  /** `call` must use one thread at a time, and must not wait for another call of this pool. It begins at once if there is room. */
  async run<A>(kind: CallKind, call: () => Promise<A>): Promise<A> {
    const calls = this.callsByKind[kind]
    if (this.hasRoomFor(calls)) this.count(calls, 1)
    else await new Promise<void>((resolve) => calls.waiting.push(resolve))
    try {
      return await call()
    } finally {
      this.count(calls, -1)
      this.startNext()
    }
  }

  private hasRoomFor(calls: Calls): boolean {
    if (calls === this.callsByKind.lookup && calls.running >= this.lookupsMax) return false
    return this.running < this.runningMax && calls.running < this.runningPerKindMax
  }

  private count(calls: Calls, change: 1 | -1): void {
    this.running += change
    calls.running += change
  }

  private startNext(): void {
    const next = this.turns.find((calls) => calls.waiting.length > 0 && this.hasRoomFor(calls))
    if (next === undefined) return
    this.turns.push(...this.turns.splice(this.turns.indexOf(next), 1))
    this.count(next, 1)
    next.waiting.shift()?.()
  }
}

/** Each process of a simulation has its own pool, because the calls of a killed process never end. */
const poolsByProcess = new WeakMap<Scheduler, ThreadPool>()
const simulatedHashesByProcess = new WeakMap<Scheduler, ThreadPool>()

/** Runs a long call in its turn. See `ThreadPool.run`. */
export const inThreadPool = <A>(kind: CallKind, call: () => Promise<A>): Promise<A> => {
  const scheduler = processScheduler.current()
  const { outside } = scheduler.host
  if (outside !== undefined && kind === "hash") {
    // Hashes that run side by side would end in an order that no seed decides.
    return simulatedHashesByProcess.getOrInsertComputed(scheduler, () => new ThreadPool(1)).run(kind, () => outside(call))
  }
  let pool = poolsByProcess.get(scheduler)
  if (pool === undefined) poolsByProcess.set(scheduler, (pool = new ThreadPool(Number(env["UV_THREADPOOL_SIZE"]) || 4)))
  return pool.run(kind, call)
}

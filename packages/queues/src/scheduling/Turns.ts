/**
 * Runs the queues in which something happened, once, at the end of the tick, and then what they have to write. The writes of a
 * large fan-out are spread over a few ticks.
 */
import { queueChanges } from "./QueueChanges.js"
import type { QueueStorage } from "../QueueStorage.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { work } from "./Work.js"
import type { WritePressure } from "./WritePressure.js"

export interface TurnTaker {
  /** `nowMs`: wall clock. */
  takeTurn(nowMs: number): void
}

/** The part of a shard group's `Ownership` that queues need. A former owner would deliver messages that its successor has settled. */
export interface DeliveryLease {
  /** If the result is false, the waiter is woken when it should ask again. */
  allows(waiter: { wake(): void }): boolean
}

export interface AdoptionLease {
  /** As `DeliveryLease.allows`. The name and the storage identify the queue. */
  allows(waiter: { readonly name: string; wake(): void }, storage: QueueStorage): boolean
}

export interface TickWriter {
  /** Called for all writers of a tick before the first is flushed. It returns a writer that must be flushed before them. */
  prepareFlush?(): TickWriter | undefined
  flush(): void
}

/** A tick flushes this many writers, or this share of them if that is more. The share bounds the ticks for which messages gather unwritten. */
const flushesPerTickMin = 100
const flushedShareMin = 1 / 10

export class Turns {
  /** Absent where no other node can take the queues over. */
  lease: DeliveryLease | undefined
  /** Holds the queues of a new owner back until it knows the consumers of the other nodes. */
  adoption: AdoptionLease | undefined
  private waiting: Array<TurnTaker> = []
  private spare: Array<TurnTaker> = []
  /** It starts as undefined, so V8 stores a reference here. The messages of a tick then share one number instead of allocating a copy each. */
  private nowMs: number | undefined = undefined
  private readonly writers: Array<TickWriter> = []
  private isScheduled = false
  private readonly task = () => this.run()

  constructor(
    readonly time: Time,
    /** What queues publish by themselves waits for it. */
    readonly pressure?: WritePressure
  ) {}

  /** Whether messages have gathered that no store has been given yet. */
  get hasWriters(): boolean {
    return this.writers.length > 0
  }

  /** The time of this tick: read once. */
  now(): number {
    return this.waiting.length === 0 ? this.time.nowMs() : (this.nowMs as number)
  }

  /** To be called once before each turn. */
  add(taker: TurnTaker): void {
    if (this.waiting.length === 0) this.nowMs = this.time.nowMs()
    this.waiting.push(taker)
    queueChanges.count++
    this.schedule()
  }

  /** To be called once before each flush. */
  addWriter(writer: TickWriter): void {
    this.writers.push(writer)
    this.schedule()
  }

  private schedule(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    this.time.afterTick(this.task)
  }

  private run(): void {
    this.isScheduled = false
    const takers = this.waiting
    this.waiting = this.spare
    const nowMs = this.time.nowMs()
    work.beginTick()
    queueChanges.count++
    for (let index = 0; index < takers.length; index++) (takers[index] as TurnTaker).takeTurn(nowMs)
    takers.length = 0
    this.spare = takers
    const { writers } = this
    if (writers.length === 0) return
    const count = Math.max(flushesPerTickMin, Math.ceil(writers.length * flushedShareMin))
    const due = writers.splice(0, count)
    for (const shared of due.map((writer) => writer.prepareFlush?.())) shared?.flush()
    for (const writer of due) writer.flush()
    if (writers.length > 0) this.schedule()
  }
}

/**
 * Keeps what the lanes of all queues have settled, in one compacted shard (`SettledRecords`). Nobody waits for it: a crash gives out again
 * what was settled in the last moments. It is not known then which messages were delivered, so all are marked as redelivered.
 *
 * Invariant: changes are written in the tick in which they came, and then at most every 20 ms; all that changed makes one batch. If very many
 * lanes have changed, they are written over several ticks.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { appendStored } from "@effectmq/storage/shards/appendStored"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"

import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { pageOffsets, SettledOffsets, type SettledPage } from "../core/SettledOffsets.js"
import {
  decodeHead,
  decodePage,
  encodeHead,
  encodePage,
  headKey,
  type LaneHead,
  leftoverSuffix,
  pageKey,
  readKey,
  removedKey,
  runningKey
} from "./SettledRecords.js"
import type { ShardLane } from "./ShardLane.js"

const intervalMs = 20
const beyondAllOffsets = 2 ** 50
const retryMs = 1000
const batchBytesMax = 512 * 1024
const lanesPerTickMax = 200
const recordsPerPutMax = 2000

type KeyedValue = readonly [key: string, value: Buffer | undefined]
type Records = Iterable<KeyedValue>

interface Restored {
  head: LaneHead | undefined
  /** An engine has listed its shard. */
  isFound: boolean
  pagesByNumber?: Map<number, SettledPage>
}

export class SettledJournal {
  private readonly restoredByShard = new Map<string, Restored>()
  /** Queues whose removal had begun when the process ended. */
  readonly removedQueues = new Set<string>()
  /** Queues that were not declared when a new one took their name. */
  readonly leftoverQueues = new Set<string>()
  hasCrashed = false
  private isRunning = false
  private isClosed = false
  private readonly changed = new Set<ShardLane>()
  /** Lanes of which not everything could be written yet. */
  private readonly again: Array<ShardLane> = []
  private isScheduled = false
  private writtenAtMs = 0
  /** The last write was refused. */
  private isBehind = false
  /** The last write left out what was settled before it was committed. */
  private isPartial = false
  private readonly builder = new RecordBatchBuilder()
  private readonly task = () => this.write(lanesPerTickMax)

  private constructor(
    private readonly shard: Shard,
    /** Durable by its sync, and so is then all that the log took before. */
    private readonly barrier: Shard,
    private readonly time: Time,
    private readonly run: (effect: Effect.Effect<void>) => void
  ) {}

  static open(
    shard: Shard,
    barrier: Shard,
    time: Time,
    run: (effect: Effect.Effect<void>) => void
  ): Effect.Effect<SettledJournal, StorageError | OffsetOutOfRange> {
    const journal = new SettledJournal(shard, barrier, time, run)
    const replay = replayShard(shard, shard.startOffset(), (batch) =>
      forEachRecord(batch, (record) =>
        journal.restore(record.bytes.toString("utf8", record.keyStart, record.keyEnd), record.value)
      )
    )
    return Effect.as(replay, journal)
  }

  private restore(key: string, value: Buffer | undefined): void {
    if (key === runningKey) this.hasCrashed = value !== undefined
    else if (!key.endsWith(leftoverSuffix)) this.restoreLane(key, value)
    else if (value === undefined) this.leftoverQueues.delete(key.slice(0, -leftoverSuffix.length))
    else this.leftoverQueues.add(key.slice(0, -leftoverSuffix.length))
  }

  private restoreLane(key: string, value: Buffer | undefined): void {
    const { name, page } = readKey(key)
    if (page === "removed") {
      if (value === undefined) this.removedQueues.delete(name)
      else this.removedQueues.add(name)
      return
    }
    let restored = this.restoredByShard.get(name)
    if (restored === undefined) {
      restored = { head: undefined, isFound: false }
      this.restoredByShard.set(name, restored)
    }
    if (page !== undefined) {
      if (value === undefined) restored.pagesByNumber?.delete(page)
      else restored.pagesByNumber = (restored.pagesByNumber ?? new Map()).set(page, decodePage(value))
    } else if (value === undefined) this.restoredByShard.delete(name)
    else restored.head = decodeHead(value)
  }

  /** Gives a lane what was stored of it. It is kept for another try until `adopt`. */
  hand(lane: ShardLane, shard: Shard): LaneHead | undefined {
    const restored = this.restoredByShard.get(lane.name)
    lane.settled = new SettledOffsets(Math.max(shard.startOffset(), restored?.head?.lowest ?? 0))
    const pages = [...(restored?.pagesByNumber ?? [])].sort(([left], [right]) => left - right)
    for (const [number, page] of pages) lane.settled.restorePage(number, { ...page, bits: page.bits?.slice() })
    // After a loss of power a page may reach beyond what is there.
    lane.settled.rollBack(shard.endOffset())
    const givenOut = this.hasCrashed ? undefined : restored?.head?.givenOut
    lane.restoredGivenOut = Math.min(givenOut ?? Number.POSITIVE_INFINITY, shard.endOffset())
    lane.givenOutOffset = lane.restoredGivenOut
    ;[lane.passingFrom, lane.passingTo] = restored?.head?.passing ?? [0, 0]
    for (const [offset, failures] of restored?.head?.failures ?? []) lane.failuresByOffset.set(offset, failures)
    return restored?.head
  }

  /** The lane is in use from now on. */
  adopt(lane: ShardLane): void {
    if (lane.givenOutOffset !== this.restoredByShard.get(lane.name)?.head?.givenOut) this.change(lane)
    this.restoredByShard.delete(lane.name)
  }

  /** Whether a shard whose name begins so was in use and has not been opened. */
  knows(prefix: string): boolean {
    for (const name of this.restoredByShard.keys()) if (name.startsWith(prefix)) return true
    return false
  }

  /** Whether `begin` has nothing left to do. */
  get hasBegun(): boolean {
    return this.isRunning || this.hasCrashed
  }

  /** To be done before a stored message is delivered. A full disk must not keep consumers from emptying it. */
  readonly begin: Effect.Effect<void> = Effect.suspend(() => {
    if (this.hasBegun) return Effect.void
    return Effect.match(this.putDurably([[runningKey, Buffer.of(1)]]), {
      onSuccess: () => {
        this.isRunning = true
      },
      onFailure: () => void this.time.after(retryMs, () => this.isClosed || this.run(this.begin))
    })
  })

  /** Nothing is delivered any more: the next start may believe what is stored. */
  readonly close: Effect.Effect<void, StorageError> = Effect.gen({ self: this }, function* () {
    this.isClosed = true
    if (!this.hasBegun) return
    const isDurable = yield* awaitCallback<boolean>((resume) => this.whenDurable((is) => resume(Effect.succeed(is))))
    if (!isDurable || this.isPartial) return
    yield* this.putInSteps(this.closingRecords())
  })

  /**
   * The lanes that were not opened since a crash must still count as given out. The mark of a crash is removed last, so that it stays if
   * the close is cut short.
   */
  private *closingRecords(): Generator<KeyedValue> {
    for (const [name, { head }] of this.hasCrashed ? this.restoredByShard : []) {
      if (head !== undefined && head.givenOut !== beyondAllOffsets)
        yield [headKey(name), encodeHead({ ...head, givenOut: beyondAllOffsets })]
    }
    // A lane that has opened meanwhile may not have written its head yet.
    if (!this.hasCrashed || this.changed.size === 0) yield [runningKey, undefined]
  }

  change(lane: ShardLane): void {
    this.changed.add(lane)
    if (this.isScheduled) return
    this.isScheduled = true
    const waitMs = this.writtenAtMs + intervalMs - this.time.nowMs()
    // A clock that was set back must not hold this up.
    if (waitMs <= 0 || waitMs > intervalMs) this.time.afterTick(this.task)
    else this.time.after(waitMs, this.task)
  }

  private write(lanesMax = Number.POSITIVE_INFINITY): void {
    this.writtenAtMs = this.time.nowMs()
    const changed: Array<ShardLane> = []
    for (const lane of this.changed) if (changed.push(lane) >= lanesMax) break
    for (const lane of changed) this.changed.delete(lane)
    this.isScheduled = this.changed.size > 0
    if (this.isScheduled) this.time.afterTick(this.task)
    const refused = () => {
      this.isBehind = true
      for (const lane of changed) {
        lane.settled.keepAllChanged()
        this.changed.add(lane)
      }
      if (!this.isClosed) this.time.after(retryMs, this.task)
    }
    const drops: Array<() => void> = []
    for (const lane of changed) {
      lane.isChanged = false
      this.add(lane, refused)
      if (lane.trimmer.wantsTrim()) this.run(Effect.ignoreCause(lane.trimmer.trim, { log: "Debug" }))
      const drop = lane.trimmer.takeDrop()
      if (drop !== undefined) drops.push(drop)
    }
    for (const lane of this.again.splice(0)) this.changed.add(lane)
    this.append(refused, drops)
  }

  private add(lane: ShardLane, refused: () => void): void {
    const { settled, name } = lane
    const nowMs = this.writtenAtMs
    const committed = lane.committedOffset()
    const lowest = Math.min(settled.lowest, committed)
    if (settled.end > committed || lane.givenOutOffset > committed) {
      this.isPartial = true
      this.again.push(lane)
    }
    const passingTo = Math.min(lane.passingTo, committed)
    const head: LaneHead = {
      ...(passingTo > lowest ? { passing: [Math.max(lane.passingFrom, lowest), passingTo] } : {}),
      lowest,
      givenOut: Math.min(lane.givenOutOffset, committed),
      countedTo: committed,
      bytes: Math.max(0, lane.unsettledBytes - lane.waitingBytes),
      failures: lane.hasFailures ? [...lane.failuresByOffset].filter(([offset]) => offset >= lowest && offset < committed) : []
    }
    this.builder.append(nowMs, headKey(name), encodeHead(head))
    settled.takeChanged((number, page) => {
      const bitsMax = Math.min(pageOffsets, committed - number * pageOffsets)
      const value = page === undefined || bitsMax <= 0 ? undefined : encodePage(page, bitsMax)
      this.builder.append(nowMs, pageKey(name, number), value)
      // The rest follows when it is committed, which is a change.
      if (page !== undefined && bitsMax < pageOffsets && lane.endOffset() > committed) settled.keepChanged(number)
      if (this.builder.sizeBytes > batchBytesMax) this.append(refused)
    })
  }

  /** A refused write is repeated with the next change, or after a delay. A waiting caller's barrier is never postponed. */
  private append(refused: () => void, drops: ReadonlyArray<() => void> = []): void {
    if (this.builder.count === 0) return
    const done: AppendCallback = (error) => {
      if (error !== undefined) return refused()
      this.isBehind = false
      for (const drop of drops) drop()
    }
    appendStored(this.shard, this.builder.finish(), done, { canWait: true })
  }

  /** Calls back when all that changed before would survive the loss of power. */
  whenDurable(callback: (isDurable: boolean) => void, isSecond = false): void {
    for (const lane of this.changed) lane.flush()
    this.isPartial = false
    this.write()
    const { isPartial } = this
    this.writeBarrier((error) => {
      if (error !== undefined || this.isBehind) callback(false)
      // By now the messages are committed whose settling had to be left out.
      else if (isPartial && !isSecond) this.whenDurable(callback, true)
      else callback(true)
    })
  }

  /** Appends a synced record that changes nothing. */
  private writeBarrier(done: (error: StorageError | undefined) => void): void {
    this.builder.append(this.time.nowMs(), "barrier", Buffer.of(1))
    this.barrier.append(this.builder.finish(), done)
  }

  /** Notes that a queue is being removed; done when a restart would know. */
  markRemoved(queue: string): Effect.Effect<void, StorageError> {
    return this.put([[removedKey(queue), Buffer.of(1)]])
  }

  /** Done when a restart would know. */
  setLeftover(queue: string, isLeftover: boolean): Effect.Effect<void, StorageError> {
    if (this.leftoverQueues.has(queue) === isLeftover) return Effect.void
    return Effect.map(this.putDurably([[queue + leftoverSuffix, isLeftover ? Buffer.of(1) : undefined]]), () => {
      if (isLeftover) this.leftoverQueues.add(queue)
      else this.leftoverQueues.delete(queue)
    })
  }

  /** Forgets a queue whose shards are gone. What is left of their pages is cleared at the next start. */
  forget(queue: string, lanes: ReadonlyArray<ShardLane>): Effect.Effect<void, StorageError> {
    for (const lane of lanes) this.changed.delete(lane)
    this.removedQueues.delete(queue)
    const keys = [...lanes.map(({ name }) => headKey(name)), removedKey(queue)]
    if (this.leftoverQueues.delete(queue)) keys.push(queue + leftoverSuffix)
    return this.put(keys.map((key) => [key, undefined]))
  }

  /** Notes that an engine has the shard, so that `clear` keeps its records. */
  markFound(shard: string): void {
    const restored = this.restoredByShard.get(shard)
    if (restored !== undefined) restored.isFound = true
  }

  /** Clears the records of shards that are neither marked as found nor known to `exists`. */
  clear(exists?: (shard: string) => boolean): Effect.Effect<void, StorageError> {
    const removals: Array<KeyedValue> = []
    const look = visitInSteps("queues.settled-journal", this.restoredByShard, ([name, { isFound, pagesByNumber }]) => {
      if (isFound || exists?.(name) === true) return
      removals.push([headKey(name), undefined])
      for (const page of pagesByNumber?.keys() ?? []) removals.push([pageKey(name, page), undefined])
      this.restoredByShard.delete(name)
    })
    return Effect.andThen(look, this.putInSteps(removals))
  }

  /** Each batch is appended in the turn in which its records are read, so it cannot overwrite a later change of a lane. */
  private putInSteps(records: Records): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const batch: Array<KeyedValue> = []
      for (const record of records) {
        if (batch.push(record) < recordsPerPutMax) continue
        yield* this.put(batch.splice(0))
        yield* nextTurnOf("queues.settled-journal")
      }
      if (batch.length > 0) yield* this.put(batch)
    })
  }

  private putDurably(records: Records): Effect.Effect<void, StorageError> {
    return Effect.andThen(this.put(records), this.put([["barrier", Buffer.of(1)]], this.barrier))
  }

  private put(records: Records, shard = this.shard): Effect.Effect<void, StorageError> {
    return awaitCallback((resume) => {
      const builder = new RecordBatchBuilder()
      for (const [key, value] of records) builder.append(this.time.nowMs(), key, value)
      shard.append(builder.finish(), (error) => resume(error === undefined ? Effect.void : Effect.fail(error)))
    })
  }
}

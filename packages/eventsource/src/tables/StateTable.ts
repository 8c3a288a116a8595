/**
 * State with one value for each key, held in memory and stored in a compacted shard. Each record holds the whole value of its key, so
 * compaction is the snapshot, and both start and failover are one replay.
 *
 * Invariants
 * - Every change is appended in its tick and answered once, also while storage refuses writes.
 * - A refused change is reported to its caller. If memory still holds it and the fault may pass, the key is written again every second,
 *   with the value that it has by then. So a restart does not bring back a value that was replaced or removed.
 * - If memory still holds a refused change and it is not retried, the change is lost. So the owner of a table whose values may exceed the
 *   engine's limit takes a change back when its caller gets `too-large`.
 * - A key whose newest record is unreadable has no value, whether or not compaction has removed its older records. See `replayState`.
 */
import * as Context from "effect/Context"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { keyOf, type ReplayError, replayState } from "./replayState.js"
import type { StateCodec } from "./StateCodec.js"
import { StateWriter, type WriterTime } from "./StateWriter.js"

/** The table's content in memory: a `Map`, or an index of the owner's. */
export interface Rows<V> {
  get(key: string): V | undefined
  set(key: string, value: V): unknown
  /** A replay passes the time of the record that removes the key. */
  delete(key: string, removedAtMs?: number): unknown
  /** Receives the offset of a value's record as soon as it is appended. */
  appended?(value: V, offset: number): void
}

export type Written = (error: StorageError | undefined) => void

export interface StateChange<V> {
  readonly key: string
  /** undefined removes the key. */
  readonly value: V | undefined
  /** The timestamp of a removal. The default is the current time. */
  readonly atMs?: number | undefined
  readonly done?: Written | undefined
}

/** Beyond this many refused keys, the shard keeps the old value of a key until it changes again. */
const refusedKeysMax = 1_000_000
/** Limits the wasted work of one retry while the disk is full. */
const retriedBytesMax = 256 * 1024
/** The count of a waiter until every refused key has been appended again. */
const afterRetries = Number.POSITIVE_INFINITY

export class StateTable<V> {
  private changes: Array<StateChange<V>> = []
  private readonly refusedAtMsByKey = new Map<string, number | undefined>()
  private readonly writer: StateWriter<StateChange<V>>
  private readonly flushTask = () => this.flush()
  /** The number of unanswered calls of `setWhenDurable` for each key. Its row is out of date, so a retry must wait. */
  private readonly unappliedByKey = new Map<string, number>()
  private changeCount = 0
  private answeredCount = 0
  /** Each is called once `count` changes have been answered. */
  private waiters: Array<{ count: number; readonly done: Written }> = []
  /** The error of the first refused change that will not be retried. */
  private loss: StorageError | undefined
  /** The runtime of the replay, which has the node's logger. */
  private runtime = Context.empty()

  constructor(
    private readonly shard: Shard,
    private readonly time: WriterTime,
    private readonly codec: StateCodec<V>,
    private readonly rows: Rows<V>
  ) {
    const { refusedAtMsByKey } = this
    this.writer = new StateWriter(shard, time, {
      get hasChanged() {
        return refusedAtMsByKey.size > 0
      },
      records: (builder, nowMs) => this.records(builder, nowMs),
      appended: (changes, baseOffset) => this.appended(changes, baseOffset),
      written: (changes) => this.answer(changes, undefined),
      refused: (changes, error) => this.answer(changes, error)
    })
  }

  /** Fills the rows from the shard. To be run once, before the first change. */
  replay(): Effect.Effect<void, ReplayError> {
    const replay = replayState(this.shard, (record) => {
      const key = keyOf(record)
      if (record.valueEnd < record.valueStart) {
        this.rows.delete(key, record.timestampMs)
        return
      }
      try {
        this.rows.set(key, this.codec.read(record, key))
      } catch (error) {
        this.rows.delete(key)
        throw error
      }
    })
    return Effect.flatMap(Effect.context(), (runtime) => {
      this.runtime = runtime
      return replay
    })
  }

  /** Changes a row at once and stores the change. undefined removes the key. */
  set(key: string, value: V | undefined, done?: Written): void {
    this.apply(key, value)
    this.write({ key, value, done })
  }

  /** Stores a change, and changes the row once that is durable. After a refusal the key keeps its value. */
  setWhenDurable(key: string, value: V | undefined, done: Written): void {
    const { unappliedByKey } = this
    unappliedByKey.set(key, (unappliedByKey.get(key) ?? 0) + 1)
    const written: Written = (error) => {
      const count = (unappliedByKey.get(key) as number) - 1
      if (count === 0) unappliedByKey.delete(key)
      else unappliedByKey.set(key, count)
      if (error === undefined) this.apply(key, value)
      // This write may have taken the place of a retry.
      else this.retryLater(key, undefined, error)
      done(error)
    }
    this.write({ key, value, done: written })
  }

  /** Stores a change that the caller has applied to the rows itself. */
  write(change: StateChange<V>): void {
    this.changeCount++
    if (this.changes.push(change) === 1) this.time.afterTick(this.flushTask)
  }

  /** Calls back once all changes so far are durable, after as many retries as that takes. Passes an error if one of them is lost. */
  whenDurable(done: Written): void {
    if (this.loss !== undefined) return done(this.loss)
    const count = this.refusedAtMsByKey.size > 0 ? afterRetries : this.changeCount
    if (count <= this.answeredCount) done(undefined)
    else this.waiters.push({ count, done })
  }

  /** Whether refused changes wait to be written again. */
  get isRetrying(): boolean {
    return this.refusedAtMsByKey.size > 0
  }

  /** Whether every change is written and answered. */
  get isIdle(): boolean {
    return this.changes.length === 0 && this.writer.isIdle
  }

  /** Appends the changes of this tick now. */
  flush(): void {
    if (this.changes.length > 0) this.writer.flush()
  }

  private apply(key: string, value: V | undefined): void {
    if (value === undefined) this.rows.delete(key)
    else this.rows.set(key, value)
  }

  private *records(builder: RecordBatchBuilder, nowMs: number): Generator<StateChange<V>> {
    const { changes, refusedAtMsByKey } = this
    this.changes = []
    for (const change of changes) {
      // A lookup would hash each key, even in an empty map.
      if (refusedAtMsByKey.size > 0) refusedAtMsByKey.delete(change.key)
      yield this.encode(builder, change, nowMs)
    }
    if (this.writer.isResting) return
    let bytes = 0
    for (const [key, atMs] of refusedAtMsByKey) {
      if (this.unappliedByKey.has(key)) continue
      refusedAtMsByKey.delete(key)
      this.changeCount++
      const before = builder.sizeBytes
      const change = this.encode(builder, { key, value: this.rows.get(key), atMs }, nowMs)
      bytes += builder.sizeBytes - before
      yield change
      if (bytes >= retriedBytesMax) return
    }
  }

  private encode(builder: RecordBatchBuilder, change: StateChange<V>, nowMs: number): StateChange<V> {
    if (change.value === undefined) builder.append(change.atMs ?? nowMs, change.key, undefined)
    else this.codec.append(builder, change.key, change.value, nowMs)
    return change
  }

  private appended(changes: ReadonlyArray<StateChange<V>>, baseOffset: number): void {
    changes.forEach(({ value }, index) => {
      if (value !== undefined) this.rows.appended?.(value, baseOffset + index)
    })
  }

  private answer(changes: ReadonlyArray<StateChange<V>>, error: StorageError | undefined): void {
    for (const { key, value, atMs, done } of changes) {
      done?.(error)
      if (error !== undefined && this.rows.get(key) === value) this.retryLater(key, atMs, error)
    }
    this.answeredCount += changes.length
    if (this.waiters.length > 0) this.wake(error !== undefined)
  }

  private retryLater(key: string, atMs: number | undefined, error: StorageError): void {
    const mayPass = error.reason === "full" || error.reason === "io"
    if (mayPass && this.refusedAtMsByKey.size < refusedKeysMax) this.refusedAtMsByKey.set(key, atMs)
    else if (this.loss === undefined) this.lose(error)
  }

  private lose(error: StorageError): void {
    this.loss = error
    const { tenant, topic } = this.shard.id
    // A shutdown or a failover ends the table too, and is logged elsewhere.
    const log = error.reason === "closed" || error.reason === "not-owner" ? Effect.logDebug : Effect.logWarning
    const line = log(`a change of ${topic} was refused, and is not written again`)
    Effect.runForkWith(this.runtime)(Effect.annotateLogs(line, { tenant, reason: error.reason, cause: error.message }))
  }

  private wake(wasRefused: boolean): void {
    if (this.loss !== undefined) for (const { done } of this.waiters.splice(0)) done(this.loss)
    for (const waiter of this.waiters) {
      // A retry or a later change takes the place of a refused change, so the waiter needs those too.
      if (wasRefused || waiter.count === afterRetries)
        waiter.count = this.refusedAtMsByKey.size > 0 ? afterRetries : this.changeCount
    }
    const firstWaiting = this.waiters.findIndex(({ count }) => count > this.answeredCount)
    for (const { done } of this.waiters.splice(0, firstWaiting < 0 ? this.waiters.length : firstWaiting)) done(undefined)
  }
}

/**
 * A `StateWriter` for state that is one record for each key, and whose changes publishers wait for: retained and delayed messages.
 *
 * Invariants
 * - Every change is appended in its tick and answered once, also while storage refuses.
 * - A key whose change was refused is written again as it is by then: a restart does not bring back what was replaced or removed.
 */
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import { appendRemoval } from "./MessageRecord.js"
import { type ChangedState, StateWriter } from "./StateWriter.js"
import type { Time } from "./Time.js"

export interface Values<V> {
  /** What memory holds. */
  get(key: string): V | undefined
  /** Appends one record. */
  encode(builder: RecordBatchBuilder, value: V): void
  appended?(value: V, offset: number): void
}

export interface ValueChange<V> {
  readonly key: string
  /** undefined removes. */
  readonly value: V | undefined
  /** The time of a removal. */
  readonly atMs: number
  readonly done: ((error: StorageError | undefined) => void) | undefined
}

/** Of further keys the shard keeps what it has, until they change again. */
const refusedKeysMax = 1_000_000
/** Tried again in one round: while the disk is full that is work for nothing. */
const retriedBytesMax = 256 * 1024

export class ValueWriter<V> implements ChangedState<ValueChange<V>> {
  private changes: Array<ValueChange<V>> = []
  private readonly refusedAtMsByKey = new Map<string, number>()
  private readonly writer: StateWriter<ValueChange<V>>
  private readonly flushTask = () => this.flush()

  constructor(
    shard: Shard,
    private readonly time: Time,
    private readonly values: Values<V>
  ) {
    this.writer = new StateWriter(shard, time, this)
  }

  write(change: ValueChange<V>): void {
    if (this.changes.push(change) === 1) this.time.afterTick(this.flushTask)
  }

  /** Appends now what has gathered. */
  flush(): void {
    if (this.changes.length > 0) this.writer.flush()
  }

  // --- ChangedState

  get hasChanged(): boolean {
    return this.refusedAtMsByKey.size > 0
  }

  *records(builder: RecordBatchBuilder): Generator<ValueChange<V>> {
    const { changes, refusedAtMsByKey } = this
    this.changes = []
    for (const change of changes) {
      refusedAtMsByKey.delete(change.key)
      yield this.encode(builder, change)
    }
    if (this.writer.isResting) return
    let bytes = 0
    for (const [key, atMs] of refusedAtMsByKey) {
      refusedAtMsByKey.delete(key)
      const before = builder.sizeBytes
      const change = this.encode(builder, { key, value: this.values.get(key), atMs, done: undefined })
      bytes += builder.sizeBytes - before
      yield change
      if (bytes >= retriedBytesMax) return
    }
  }

  appended(changes: ReadonlyArray<ValueChange<V>>, baseOffset: number): void {
    changes.forEach(({ value }, index) => {
      if (value !== undefined) this.values.appended?.(value, baseOffset + index)
    })
  }

  written(changes: ReadonlyArray<ValueChange<V>>): void {
    for (const { done } of changes) done?.(undefined)
  }

  refused(changes: ReadonlyArray<ValueChange<V>>, error: StorageError): void {
    const mayPass = error.reason === "full" || error.reason === "io"
    for (const { key, value, atMs, done } of changes) {
      done?.(error)
      const isNewest = this.values.get(key) === value
      if (mayPass && isNewest && this.refusedAtMsByKey.size < refusedKeysMax) this.refusedAtMsByKey.set(key, atMs)
    }
  }

  private encode(builder: RecordBatchBuilder, change: ValueChange<V>): ValueChange<V> {
    if (change.value === undefined) appendRemoval(builder, change.key, change.atMs)
    else this.values.encode(builder, change.value)
    return change
  }
}

/**
 * The writing half of `StateTable`, under its name of release 0.6.0.
 */
import { type StateChange, StateTable } from "@effectmq/eventsource/tables/StateTable"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { Shard } from "@effectmq/storage/Shard"
import type { Time } from "@effectmq/runtime/clock/Time"

export interface Values<V> {
  get(key: string): V | undefined
  encode(builder: RecordBatchBuilder, value: V): void
  appended?(value: V, offset: number): void
}

export type ValueChange<V> = StateChange<V>

/** @deprecated Use `StateTable` of `@effectmq/eventsource`. */
export class ValueWriter<V> {
  readonly write: (change: ValueChange<V>) => void
  readonly flush: () => void

  constructor(shard: Shard, time: Time, values: Values<V>) {
    const unused = (): never => {
      throw new Error("a ValueWriter neither replays nor changes rows")
    }
    const table = new StateTable<V>(
      shard,
      time,
      { append: (builder, _key, value) => values.encode(builder, value), read: unused },
      {
        get: (key) => values.get(key),
        set: unused,
        delete: unused,
        appended: (value, offset) => values.appended?.(value, offset)
      }
    )
    this.write = (change) => table.write(change)
    this.flush = () => table.flush()
  }
}

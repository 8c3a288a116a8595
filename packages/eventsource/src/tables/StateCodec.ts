/**
 * How the values of a `StateTable` are stored as records.
 */
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type * as Schema from "effect/Schema"

export interface StateCodec<V> {
  /** Appends exactly one record with that key. */
  append(builder: RecordBatchBuilder, key: string, value: V, nowMs: number): void
  /** Called only for records with a value. Throws `BytesError` or `SyntaxError` if the record is unreadable. */
  read(record: RecordCursor, key: string): V
}

/**
 * Stores values as JSON, and checks them against the schema of their key on replay. Fields that the schema does not know are kept, so a
 * later version may add some.
 */
export const jsonCodec = <V>(schemaOf: (key: string) => Schema.Codec<V>): StateCodec<V> => ({
  append: (builder, key, value, nowMs) => builder.append(nowMs, key, Buffer.from(JSON.stringify(value))),
  read: ({ bytes, valueEnd, valueStart }, key) => parseChecked(schemaOf(key), bytes.toString("utf8", valueStart, valueEnd))
})

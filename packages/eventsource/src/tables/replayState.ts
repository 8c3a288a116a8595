/**
 * Replays a compacted shard record by record, with the one rule for unreadable records: they are skipped, they stay in the shard, and a
 * warning names the shard and the first cause.
 *
 * Such a record has passed its checksum, so it was written that way, for example by a later release. Refusing to open the shard would take
 * every other key down with it. Damage on disk is another matter: the read fails with `StorageError`, and so does the replay.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { replayRecords } from "@effectmq/storage/shards/replayShard"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"

export type ReplayError = StorageError | OffsetOutOfRange

/** A record's key as text. */
export const keyOf = ({ bytes, keyEnd, keyStart }: RecordCursor): string =>
  bytes.toString("utf8", keyStart, Math.max(keyStart, keyEnd))

/** `apply` throws `BytesError` or `SyntaxError` for an unreadable record. Any other exception is a defect. */
export const replayState = (shard: Shard, apply: (record: RecordCursor) => void): Effect.Effect<void, ReplayError> =>
  Effect.gen(function* () {
    let count = 0
    let first: { readonly offset: number; readonly cause: string } | undefined
    yield* replayRecords(shard, (record) => {
      try {
        apply(record)
      } catch (error) {
        if (!(error instanceof BytesError || error instanceof SyntaxError)) throw error
        count++
        first ??= { offset: record.offset, cause: error.message }
      }
    })
    if (first === undefined) return
    const warning = Effect.logWarning(`records of ${shard.id.topic} cannot be read, and are skipped`)
    yield* Effect.annotateLogs(warning, { tenant: shard.id.tenant, count, ...first })
  })

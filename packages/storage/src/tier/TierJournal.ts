/**
 * Which objects the tier has of which shard: a compacted shard of the local engine, so that a node knows it while the tier is away.
 * `TierState` of the schemas describes its records.
 *
 * An object is named before it is stored and until it is removed: what a crash left is found by its name.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { TierObject, TierStart, type TierState } from "@effectmq/schemas/state/TierState"
import * as Effect from "effect/Effect"
import { replayShard } from "../shards/replayShard.js"
import type { Shard } from "../Shard.js"
import type { OffsetOutOfRange, StorageError } from "../StorageError.js"
import { type Run, rowOf, runOf } from "../objects/Run.js"

export interface KnownShard {
  startOffset: number
  runs: ReadonlyArray<Run>
  /** Objects that are to be removed. */
  readonly leftovers: Array<string>
  /** Objects whose upload has not been recorded as finished. They are to be removed too, but may still arrive. */
  readonly abandoned: Array<string>
}

interface Change {
  readonly key: string
  readonly value: Buffer | undefined
}

const rowKey = (shard: string, object: string): string => `${shard}@${object}`

export const put = (shard: string, state: TierState, run: Run): Change => ({
  key: rowKey(shard, run.object),
  value: Buffer.from(JSON.stringify([state, ...rowOf(run)]))
})

export const forget = (shard: string, object: string): Change => ({ key: rowKey(shard, object), value: undefined })

/** 0: no trim counts any more. */
export const start = (shard: string, offset: number): Change => ({
  key: rowKey(shard, ""),
  value: offset === 0 ? undefined : Buffer.from(String(offset))
})

export class TierJournal {
  constructor(
    private readonly shard: Shard,
    private readonly now: () => number
  ) {}

  /** Resolves once the changes are durable, all of them at once. */
  write(changes: ReadonlyArray<Change>): Effect.Effect<void, StorageError> {
    if (changes.length === 0) return Effect.void
    return awaitCallback((resume) => {
      const batch = new RecordBatchBuilder({ sizeBytes: 512 })
      for (const { key, value } of changes) batch.append(this.now(), key, value)
      this.shard.append(batch.finish(), (error) => resume(error === undefined ? Effect.void : Effect.fail(error)))
    })
  }

  /** What is known of every shard, by its name. An unreadable record is a defect: skipping it would hide the records of an object. */
  get load(): Effect.Effect<Map<string, KnownShard>, StorageError | OffsetOutOfRange> {
    const rows = new Map<string, string>()
    const replayed = replayShard(this.shard, this.shard.startOffset(), (batch) =>
      forEachRecord(batch, ({ key, value }) => {
        if (key === undefined) return
        if (value === undefined) rows.delete(key.toString())
        else rows.set(key.toString(), value.toString())
      })
    )
    return Effect.map(replayed, () => {
      const shards = new Map<string, KnownShard & { runs: Array<Run> }>()
      for (const [key, text] of rows) {
        const at = key.lastIndexOf("@")
        const name = key.slice(0, at)
        const known = shards.get(name) ?? { startOffset: 0, runs: [], leftovers: [], abandoned: [] }
        shards.set(name, known)
        if (at === key.length - 1) known.startOffset = parseChecked(TierStart, text)
        else {
          const [state, ...row] = parseChecked(TierObject, text)
          if (state === "there") known.runs.push(runOf(row))
          else if (state === "coming") known.abandoned.push(row[0])
          else known.leftovers.push(row[0])
        }
      }
      for (const { runs } of shards.values()) runs.sort((one, other) => one.firstOffset - other.firstOffset)
      return shards
    })
  }
}

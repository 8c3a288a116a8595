/**
 * Records with text values as the lines of a golden file: the key, a tab and the value. A line without a tab removes its key.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { ManualShard } from "./ManualShard.js"

/** The committed records of a shard. */
export const linesOf = (shard: Shard): string => {
  let lines = ""
  const replay = replayShard(shard, shard.startOffset(), (batch) =>
    forEachRecord(batch, ({ key, value }) => {
      lines += value === undefined ? `${key}\n` : `${key}\t${value}\n`
    })
  )
  Effect.runSync(replay)
  return lines
}

/** A shard that has committed these records. */
export const shardOf = (lines: string): ManualShard => {
  const builder = new RecordBatchBuilder()
  for (const line of lines.trimEnd().split("\n")) {
    const [key, value] = line.split("\t")
    builder.append(0, key, value === undefined ? undefined : Buffer.from(value))
  }
  const shard = new ManualShard()
  shard.append(builder.finish(), () => {})
  shard.commit()
  return shard
}

/**
 * What a change of a topic loses, as a sentence for the question of the command line and the dashboard.
 */
import type { TopicPartition } from "./Topics.js"
import type { Topic } from "../metadata/Topic.js"
import { formatDuration, formatSize } from "../config/Units.js"

/** An absent field stays as it is, and null removes a limit. */
export interface TopicChange {
  readonly retentionMs?: number | null | undefined
  readonly retentionBytes?: number | null | undefined
  readonly cleanup?: Topic["cleanup"] | undefined
  readonly replicas?: number | undefined
  readonly engine?: string | undefined
}

type TopicBefore = Pick<Topic, "name" | "cleanup" | "engine" | "replicas" | "retentionBytes" | "retentionMs">

/** The records of these partitions. A partition whose records were not counted contributes its offsets, which may be more. */
export const recordCountOf = (partitions: ReadonlyArray<TopicPartition>) => {
  const count = partitions.reduce((sum, { endOffset, records, startOffset }) => sum + (records ?? endOffset - startOffset), 0)
  const isExact = partitions.every(({ endOffset, records, startOffset }) => records !== undefined || endOffset === startOffset)
  return { count, isExact, text: `${isExact ? "" : "up to "}${count.toLocaleString("en")} ${count === 1 ? "record" : "records"}` }
}

/** undefined if the change loses nothing. */
export const lossByChange = (before: TopicBefore, change: TopicChange): string | undefined => {
  const cleanup = change.cleanup ?? before.cleanup
  const begins = (policy: string) => cleanup.includes(policy) && !before.cleanup.includes(policy)
  /** The limit afterwards, if it deletes more than before. */
  const tighter = (field: "retentionMs" | "retentionBytes"): ReadonlyArray<number> => {
    const after = change[field] === undefined ? before[field] : change[field]
    if (after === undefined || after === null || !cleanup.includes("delete")) return []
    return begins("delete") || after < (before[field] ?? Number.POSITIVE_INFINITY) ? [after] : []
  }
  const { engine, replicas } = change
  const losses = [
    ...tighter("retentionMs").map((ms) => `deletes the records that are older than ${formatDuration(ms)}`),
    ...tighter("retentionBytes").map((bytes) => `deletes the oldest records beyond ${formatSize(bytes)} per partition`),
    ...(begins("compact") ? ["deletes all but the newest record of each key"] : []),
    ...(replicas !== undefined && replicas < (before.replicas ?? 3) ? [`deletes all but ${replicas} of its replicas`] : []),
    ...(engine === "memory" && before.engine !== "memory" ? ["keeps its records only until their node stops"] : [])
  ]
  return losses.length === 0 ? undefined : `For the topic ${before.name}, this ${losses.join(", and ")}.`
}

/**
 * Where a consumer wants to begin in a stream: first, last, next, an offset, a timestamp, or how long ago as in `2h`.
 */
import type { StreamStart } from "@effectmq/queues/Queue"
import type { Field } from "../codec/FieldTable.js"

const unitMs: Readonly<Record<string, number>> = {
  Y: 365 * 86_400_000,
  M: 30 * 86_400_000,
  D: 86_400_000,
  h: 3_600_000,
  m: 60_000,
  s: 1000
}

/** undefined: it is none of those. */
export const streamStartOf = ({ type, value }: Field, nowMs: number): StreamStart | undefined => {
  if (value === "first" || value === "last" || value === "next") return { at: value }
  if (type === "T") return { at: "time", timeMs: Number(value) * 1000 }
  if (typeof value === "number") return { at: "offset", offset: value }
  const ago = typeof value === "string" ? /^(\d+)([YMDhms])$/.exec(value) : null
  return ago === null ? undefined : { at: "time", timeMs: nowMs - Number(ago[1]) * (unitMs[ago[2] as string] as number) }
}

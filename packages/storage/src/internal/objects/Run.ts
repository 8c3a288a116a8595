/**
 * A run: batches of a shard in offset order that lie one behind the other in one object.
 */
import { isOfLog } from "./ObjectNames.js"

export interface Run {
  /** As `ObjectNames` names it. */
  readonly object: string
  /** Positions in the object. */
  readonly start: number
  readonly end: number
  /** Bytes of a segment's index, which follows its batches. 0 in an object of a log: there a run is read as one block. */
  readonly indexBytes: number
  readonly firstOffset: number
  readonly endOffset: number
  readonly maxTimestampMs: number
}

/** As manifests and checkpoints hold it. */
export type RunRow = readonly [
  object: string,
  start: number,
  end: number,
  indexBytes: number,
  firstOffset: number,
  endOffset: number,
  maxTimestampMs: number
]

export const rowOf = ({ object, start, end, indexBytes, firstOffset, endOffset, maxTimestampMs }: Run): RunRow => [
  object,
  start,
  end,
  indexBytes,
  firstOffset,
  endOffset,
  maxTimestampMs
]

export const runOf = ([object, start, end, indexBytes, firstOffset, endOffset, maxTimestampMs]: RunRow): Run => ({
  object,
  start,
  end,
  indexBytes,
  firstOffset,
  endOffset,
  maxTimestampMs
})

export const runBytes = ({ start, end }: Run): number => end - start

/** Index of the first run that ends past `offset`; their count where there is none. */
export const runIndexOf = (runs: ReadonlyArray<Run>, offset: number): number => {
  let low = 0
  let high = runs.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (runs[middle].endOffset > offset) high = middle
    else low = middle + 1
  }
  return low
}

/**
 * Which runs to write to one new segment: those that still lie in logs, oldest first, up to its size; and the segments before them, as
 * long as none is larger than what follows it. So each byte is written again a few times only, and few small segments are left.
 * A segment that ends more than `spanMs` before the new batches is left to expire.
 */
export const mergeRange = (
  runs: ReadonlyArray<Run>,
  { segmentBytes, spanMs }: { readonly segmentBytes: number; readonly spanMs: number }
): { readonly from: number; readonly to: number } | undefined => {
  let from = runs.findIndex(({ object }) => isOfLog(object))
  if (from < 0) return undefined
  let bytes = runBytes(runs[from])
  let to = from + 1
  while (to < runs.length && bytes + runBytes(runs[to]) <= segmentBytes) bytes += runBytes(runs[to++])
  const oldestMs = runs[to - 1].maxTimestampMs - spanMs
  const joins = (run: Run) => runBytes(run) <= Math.min(bytes, segmentBytes - bytes) && run.maxTimestampMs >= oldestMs
  while (from > 0 && joins(runs[from - 1])) bytes += runBytes(runs[--from])
  return { from, to }
}

/**
 * A run: batches of a shard in offset order that lie one behind the other in one object.
 */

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

export const totalBytes = (runs: ReadonlyArray<Run>): number => runs.reduce((sum, run) => sum + runBytes(run), 0)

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

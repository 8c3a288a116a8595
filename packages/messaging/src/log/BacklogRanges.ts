/**
 * Describes a feed's backlog as ranges of log offsets, which can be stored.
 *
 * Invariant: the ranges may include entries for other readers, but they never leave out one of the feed's own.
 */
import { type Gaps, gapOffsetsMin } from "./BacklogGaps.js"

/** Pairs of a first offset and an end, in ascending order and without overlaps. */
export type Ranges = ReadonlyArray<number>

export interface SourceBacklog {
  /** All entries that wait for the reader before this offset are in the ranges. */
  readonly knownEnd: number
  readonly ranges: Ranges
}

export interface Backlog {
  /** The number of entries that wait in the ranges. It can be too low after a return that came before the count had ended. */
  readonly count: number
  readonly sources: ReadonlyArray<SourceBacklog>
}

/** Collects ranges in ascending order. The last one that fits also covers all later ones. */
export class RangeList {
  readonly ranges: Array<number> = []

  /** Offsets from `end` on are left out. */
  constructor(
    private readonly countMax: number,
    private readonly end = Number.POSITIVE_INFINITY
  ) {}

  private get isFull(): boolean {
    return this.ranges.length >= 2 * this.countMax
  }

  add(start: number, wantedEnd: number): void {
    const { ranges } = this
    const end = Math.min(wantedEnd, this.end)
    if (start >= end) return
    const last = ranges.length - 1
    if (last > 0 && (this.isFull || start - ranges[last] < gapOffsetsMin)) ranges[last] = Math.max(ranges[last], end)
    else ranges.push(start, end)
  }

  /** Adds the parts of a range that are in no gap. */
  addWithout(start: number, end: number, gaps: Gaps): void {
    let next = start
    for (let at = 0; at < gaps.length && gaps[at] < end && !this.isFull; at += 2) {
      this.add(next, gaps[at])
      next = Math.max(next, gaps[at + 1])
    }
    this.add(next, end)
  }
}

/** The parts of the ranges from `start` to `end`. */
export const rangesWithin = (ranges: Ranges, start: number, end: number): Ranges => {
  const list = new RangeList(Number.POSITIVE_INFINITY, end)
  for (let at = 0; at < ranges.length; at += 2) list.add(Math.max(start, ranges[at]), ranges[at + 1])
  return list.ranges
}

/** Returns the part of a backlog that is before this end of the log. */
export const limitedBacklog = ({ knownEnd, ranges }: SourceBacklog, logEnd: number): SourceBacklog => ({
  knownEnd: Math.min(knownEnd, logEnd),
  ranges: rangesWithin(ranges, 0, logEnd)
})

/** The number of offsets in the ranges of all sources. */
export const offsetCountOf = (sources: ReadonlyArray<SourceBacklog>): number => {
  let count = 0
  for (const { ranges } of sources) for (let at = 0; at < ranges.length; at += 2) count += ranges[at + 1] - ranges[at]
  return count
}

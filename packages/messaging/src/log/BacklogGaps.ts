/**
 * The parts of the log that a feed can skip, because they lie between two of its missed entries. A dense backlog has no gaps, and neither has
 * a single message, so these cost no memory.
 *
 * Invariant: a gap holds no entry for the feed's reader. A gap that is not recorded only makes the feed read more.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"

/** The gaps of one feed in one source, as pairs of a first offset and an end, ordered by the first offset. Gaps may overlap. */
export type Gaps = Array<number>

/** Decoding this many records costs about as much as one more read. */
export const gapOffsetsMin = 64

/** A list up to this length has no spare capacity, and may use the second half of the allowance. */
const shortLengthMax = 32
/** Estimates of memory. A list includes its place in the feed, and a gap includes the spare capacity of a long list. */
const listBytes = 128
const gapBytes = 24

/** The index of the first gap that begins after the offset. */
const indexAfter = (gaps: Gaps, offset: number): number => {
  let low = 0
  for (let high = gaps.length / 2; low < high;) {
    const middle = (low + high) >>> 1
    if (gaps[2 * middle] <= offset) low = middle + 1
    else high = middle
  }
  return 2 * low
}

/** The first offset from `offset` on that is in no gap. */
export const offsetAfterGaps = (gaps: Gaps, offset: number): number => {
  let next = offset
  for (let at = 0; at < gaps.length && gaps[at] <= next; at += 2) next = Math.max(next, gaps[at + 1])
  return next
}

/** The start of the first gap that reaches `offset` or lies after it. It is infinite if there is no such gap. */
export const gapStartAt = (gaps: Gaps, offset: number): number => {
  const after = indexAfter(gaps, offset)
  return after > 0 && gaps[after - 1] >= offset ? gaps[after - 2] : (gaps[after] ?? Number.POSITIVE_INFINITY)
}

/** Changes the gaps of the feeds of one log, within the allowance of the node. */
export class BacklogGaps {
  private readonly memory: Allowance

  constructor(private readonly nodeMemory: Allowance) {
    this.memory = nodeMemory.upTo()
  }

  /** Returns the list that replaces `gaps`. Long backlogs are refused first, so that they leave room for the many short ones. */
  add(gaps: Gaps | undefined, start: number, end: number): Gaps | undefined {
    const isShort = gaps === undefined || gaps.length < shortLengthMax
    const { bytes, bytesMax } = this.nodeMemory
    if (bytes >= (isShort ? bytesMax : bytesMax / 2)) return gaps
    this.memory.take(gaps === undefined ? listBytes + gapBytes : gapBytes)
    if (gaps === undefined) return [start, end]
    const at = indexAfter(gaps, start)
    if (isShort) return gaps.toSpliced(at, 0, start, end)
    gaps.splice(at, 0, start, end)
    return gaps
  }

  /** Removes the gaps that begin at or before the offset, and returns the list that replaces `gaps`. */
  removeUpTo(gaps: Gaps, offset: number): Gaps | undefined {
    const length = indexAfter(gaps, offset)
    const isEmptied = length === gaps.length
    this.memory.release((length / 2) * gapBytes + (isEmptied ? listBytes : 0))
    if (isEmptied) return undefined
    if (length > 0) gaps.splice(0, length)
    return gaps
  }

  /** The log has stopped, and its feeds are dropped with their gaps. */
  close(): void {
    this.memory.close()
  }
}

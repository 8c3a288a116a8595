/**
 * The time on which several clocks agree.
 */

/** Clocks that differ by no more than this count as equal, and a smaller step of a clock counts as time that has passed. */
export const toleranceMs = 5_000

/** The true time lies between the two bounds. They are equal unless clocks disagree and no majority decides between them. */
export interface TimeBounds {
  readonly earliestMs: number
  readonly latestMs: number
}

export const areClose = (leftMs: number, rightMs: number): boolean => Math.abs(leftMs - rightMs) <= toleranceMs

/**
 * The bounds that hold if a majority of `clockCount` clocks is right. With an odd number of clocks that are all known, this is their median.
 * Returns undefined unless `readings` contains a majority.
 *
 * `carriedMs` is the last agreed time, advanced by the monotonic clock. If the readings leave a choice, the clock that has not jumped since then wins.
 */
export const agreementOf = (
  readings: ReadonlyArray<number>,
  clockCount: number,
  carriedMs: number | undefined
): TimeBounds | undefined => {
  const majority = Math.floor(clockCount / 2) + 1
  if (readings.length < majority) return undefined
  const sorted = readings.toSorted((left, right) => left - right)
  const candidates = sorted.slice(sorted.length - majority, majority)
  const [earliestMs, latestMs] = [Math.min(...candidates), Math.max(...candidates)]
  const agreedMs = areClose(earliestMs, latestMs)
    ? earliestMs
    : candidates.find((readingMs) => carriedMs !== undefined && areClose(readingMs, carriedMs))
  return agreedMs === undefined ? { earliestMs, latestMs } : { earliestMs: agreedMs, latestMs: agreedMs }
}

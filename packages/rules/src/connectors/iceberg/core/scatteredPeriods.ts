/**
 * Producers choose the times of records, and a file of a partitioned table holds one hour or day. So that scattered times do not make a file
 * each, their rows share one file outside of the partitioning.
 */
const ordinaryPeriodsMax = 4
const ownFilesMax = 16
const ownRowsMin = 100

/** Returns the periods that get no file of their own. */
export const scatteredPeriods = (
  pieces: Iterable<{ readonly period: number | null; readonly rows: number }>
): ReadonlySet<number | null> => {
  const rowsByPeriod = new Map<number | null, number>()
  for (const { period, rows } of pieces) rowsByPeriod.set(period, rows + (rowsByPeriod.get(period) ?? 0))
  if (rowsByPeriod.size <= ordinaryPeriodsMax) return new Set()
  const largestFirst = [...rowsByPeriod].sort(([, one], [, other]) => other - one)
  return new Set(largestFirst.filter(([, rows], at) => at >= ownFilesMax || rows < ownRowsMin).map(([period]) => period))
}

/**
 * The runs that compaction may rewrite: all before the first new one with a record that is younger than the topic's compaction lag.
 */
export const compactableRuns = <Run extends { readonly endOffset: number; readonly maxTimestampMs: number }>(
  runs: ReadonlyArray<Run>,
  { cleanEnd, lagMs = 0, nowMs }: { readonly cleanEnd: number; readonly lagMs: number | undefined; readonly nowMs: number }
): ReadonlyArray<Run> => {
  const young = lagMs === 0 ? -1 : runs.findIndex((run) => run.endOffset > cleanEnd && run.maxTimestampMs > nowMs - lagMs)
  return runs.slice(0, young < 0 ? runs.length : young)
}

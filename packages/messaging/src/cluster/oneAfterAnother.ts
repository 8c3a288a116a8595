/**
 * Joins jobs that run in steps into one job.
 */
export function* oneAfterAnother(jobs: Iterable<Iterable<void>>): Generator<void> {
  for (const job of jobs) yield* job
}

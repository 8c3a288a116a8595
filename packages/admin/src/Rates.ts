/**
 * Rates from the totals that earlier requests saw: what nobody asks about costs nothing.
 * A rate is the average since a request at least `sampleMs` ago or, while there is none so old, since the first.
 */
const sampleMs = 5000
/** Over less time, one message would look like a flood. */
const spanMsMin = 1000

type Totals = Readonly<Record<string, number>>

interface Sample {
  readonly atMs: number
  readonly totals: Totals
}

const samplesByOwner = new WeakMap<object, { older: Sample; newer: Sample }>()

/** `owner`: the queue or connection that has these totals. A counter that has started again has the rate 0. */
export const ratesOf = <A extends Totals>(owner: object, totals: A, nowMs: number): A => {
  const rates: Record<string, number> = changesOf(owner, totals, nowMs)
  for (const key in rates) rates[key] = Math.max(0, rates[key])
  return rates as A
}

/** The same for figures that may also fall. */
export const changesOf = <A extends Totals>(owner: object, totals: A, nowMs: number): A => {
  const now = { atMs: nowMs, totals }
  const samples = samplesByOwner.get(owner) ?? { older: now, newer: now }
  samplesByOwner.set(owner, samples)
  if (nowMs - samples.newer.atMs >= sampleMs) [samples.older, samples.newer] = [samples.newer, now]
  const { older } = samples
  const spanMs = Math.max(spanMsMin, nowMs - older.atMs)
  const changes: Record<string, number> = {}
  for (const key in totals) changes[key] = Math.round((10_000 * (totals[key] - older.totals[key])) / spanMs) / 10
  return changes as A
}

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

/** The earlier totals of one owner. */
export class Samples {
  private older: Sample | undefined = undefined
  private newer: Sample | undefined = undefined

  /** Records the totals, and returns how much each has changed per second. */
  changesOf<A extends Totals>(totals: A, nowMs: number): A {
    if (this.newer === undefined || nowMs - this.newer.atMs >= sampleMs) {
      this.older = this.newer
      this.newer = { atMs: nowMs, totals }
    }
    const older = this.older ?? this.newer
    const spanMs = Math.max(spanMsMin, nowMs - older.atMs)
    const changes: Record<string, number> = {}
    for (const key in totals) changes[key] = Math.round((10_000 * (totals[key] - older.totals[key])) / spanMs) / 10
    return changes as A
  }
}

/** V8 rehashes a weak map at once, which takes 50 ms at 170,000 entries. Owners that are listed in such numbers keep their own `Samples`. */
const samplesByOwner = new WeakMap<object, Samples>()

/** `owner`: the object that has these totals. A counter that has started again has the rate 0. */
export const ratesOf = <A extends Totals>(owner: object, totals: A, nowMs: number): A => {
  const rates: Record<string, number> = changesOf(owner, totals, nowMs)
  for (const key in rates) rates[key] = Math.max(0, rates[key])
  return rates as A
}

/** The same for figures that may also fall. */
export const changesOf = <A extends Totals>(owner: object, totals: A, nowMs: number): A => {
  const samples = samplesByOwner.get(owner) ?? new Samples()
  samplesByOwner.set(owner, samples)
  return samples.changesOf(totals, nowMs)
}

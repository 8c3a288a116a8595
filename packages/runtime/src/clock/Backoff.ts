/**
 * Exponential back-off: how long to wait before the next try.
 */
export interface Backoff {
  /** The first pause. Each further pause is twice as long. */
  readonly firstMs: number
  /** The longest pause, before jitter. */
  readonly maxMs?: number | undefined
  /** The pause is multiplied by a random factor in this range, so that many callers do not retry together. */
  readonly jitter?: readonly [min: number, max: number] | undefined
}

/** More doublings would overflow. */
const doublingsMax = 64

/** `pauses` is the number of earlier pauses in this run of failures. `random` is between 0 and 1, and matters only with jitter. */
export const backoffMs = (
  { firstMs, jitter: [min, max] = [1, 1], maxMs = Number.POSITIVE_INFINITY }: Backoff,
  pauses: number,
  random = 0
): number => Math.min(maxMs, firstMs * 2 ** Math.min(pauses, doublingsMax)) * (min + (max - min) * random)

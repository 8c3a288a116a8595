/**
 * Provides `Shard.cleanings` for wrappers that can change a shard's offsets by themselves. Their counter is the sum of the wrapped shard's
 * counter and their own changes.
 */
import type { Shard } from "../Shard.js"

export type Cleanings = NonNullable<ReturnType<NonNullable<Shard["cleanings"]>>>

class Sum implements Cleanings {
  constructor(
    private readonly wrapped: Cleanings,
    private readonly own: Cleanings
  ) {}

  get count(): number {
    return this.wrapped.count + this.own.count
  }
}

export class WrapperCleanings {
  /** The wrappers increase it with each of their own changes. */
  count = 0
  private readonly sumsByWrapped = new WeakMap<Cleanings, Sum>()

  /** Shards that share a counter also share the result. It is undefined for a shard without a counter. */
  over(shard: Shard): Cleanings | undefined {
    const wrapped = shard.cleanings?.()
    if (wrapped === undefined) return undefined
    if (!this.sumsByWrapped.has(wrapped)) this.sumsByWrapped.set(wrapped, new Sum(wrapped, this))
    return this.sumsByWrapped.get(wrapped)
  }
}

/**
 * Orders the openings of partitions. An opening in an object store mostly waits for round trips, so several of those run together.
 *
 * Invariant: two effects with the same key never overlap, and no effect overlaps one that was given to `exclusive`.
 */
import * as Latch from "effect/Latch"
import { type InTurn, inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import * as Effect from "effect/Effect"

export class OpeningTurns {
  private readonly gate = inTurns(1)
  private readonly places: InTurn
  private readonly endsByKey = new Map<string, Latch.Latch>()

  constructor(concurrentMax: number) {
    this.places = inTurns(concurrentMax)
  }

  exclusive<A, E>(effect: Effect.Effect<A, E>): Effect.Effect<A, E> {
    return this.after(() => this.endsByKey.values().next().value, effect)
  }

  /** Runs one effect at a time, without waiting for the concurrent ones of other keys. */
  serial<A, E>(key: string, effect: Effect.Effect<A, E>): Effect.Effect<A, E> {
    return this.after(() => this.endsByKey.get(key), effect)
  }

  concurrent<A, E>(key: string, effect: Effect.Effect<A, E>): Effect.Effect<A, E> {
    return Effect.suspend(() => {
      const end = Latch.makeUnsafe()
      const claim = Effect.sync(() => {
        const earlier = this.endsByKey.get(key)
        if (earlier === undefined) this.endsByKey.set(key, end)
        return earlier
      })
      const run: Effect.Effect<A, E> = Effect.flatMap(this.gate(claim), (earlier) =>
        earlier === undefined ? effect : Effect.andThen(earlier.await, run)
      )
      const leave = Effect.sync(() => {
        if (this.endsByKey.get(key) === end) this.endsByKey.delete(key)
        end.openUnsafe()
      })
      return this.places(Effect.ensuring(run, leave))
    })
  }

  private after<A, E>(obstacle: () => Latch.Latch | undefined, effect: Effect.Effect<A, E>): Effect.Effect<A, E> {
    const run: Effect.Effect<A, E> = Effect.suspend(() => {
      const end = obstacle()
      return end === undefined ? effect : Effect.andThen(end.await, run)
    })
    return this.gate(run)
  }
}

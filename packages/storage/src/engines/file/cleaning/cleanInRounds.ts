/**
 * Runs one round of cleaning in each interval. Very many shards are spread over the interval in slices, so that an idle node has no bursts of work.
 */
import * as Effect from "effect/Effect"

const shardsPerSlice = 2000

const sliceCountOf = (shardCount: number): number => Math.max(1, Math.floor(shardCount / shardsPerSlice))

/** Runs until it is interrupted. `beginRound` returns the shards of a round. The more shards there are at the start, the sooner the first round begins. */
export const cleanInRounds = <Shard>(
  shardCountAtStart: number,
  intervalMs: number,
  beginRound: () => ReadonlyArray<Shard>,
  clean: (slice: ReadonlyArray<Shard>) => Effect.Effect<void>
): Effect.Effect<never> => {
  const round = Effect.gen(function* () {
    const shards = beginRound()
    const sliceCount = sliceCountOf(shards.length)
    const length = Math.ceil(shards.length / sliceCount)
    for (let slice = 0; slice < sliceCount; slice++) {
      yield* clean(shards.slice(slice * length, (slice + 1) * length))
      yield* Effect.sleep(intervalMs / sliceCount)
    }
  })
  return Effect.delay(Effect.forever(round), intervalMs / sliceCountOf(shardCountAtStart))
}

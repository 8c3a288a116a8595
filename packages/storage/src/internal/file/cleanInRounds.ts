/**
 * Looks at every shard once in each interval. Very many shards are spread over the interval in slices, so that an idle node has no bursts of work.
 */
import * as Effect from "effect/Effect"

const shardsPerSlice = 2000

/** Runs until it is interrupted. `beginRound` runs before the first slice of each round. */
export const cleanInRounds = <Shard>(
  shards: ReadonlyMap<number, Shard>,
  intervalMs: number,
  beginRound: () => void,
  clean: (slice: ReadonlyArray<Shard>) => Effect.Effect<void>
): Effect.Effect<never> =>
  Effect.forever(
    Effect.gen(function* () {
      const sliceCount = Math.max(1, Math.floor(shards.size / shardsPerSlice))
      let all: ReadonlyArray<Shard> | undefined
      for (let slice = 0; slice < sliceCount; slice++) {
        yield* Effect.sleep(intervalMs / sliceCount)
        if (all === undefined) beginRound()
        all ??= [...shards.values()]
        const length = Math.ceil(all.length / sliceCount)
        yield* clean(all.slice(slice * length, (slice + 1) * length))
      }
    })
  )

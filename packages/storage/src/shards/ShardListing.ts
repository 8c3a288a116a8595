/**
 * Converts the listing of an engine for the layer above it. A dozen parts of a node list all shards when it starts or takes a shard group
 * over, and there may be a hundred thousand. So the conversion runs in steps, and its result is reused while the source only grows.
 */
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"

interface Converted<A> {
  readonly source: ReadonlyArray<A>
  readonly ids: ReadonlyArray<ShardId>
}

/** A shorter listing is converted at once. */
const sharedLengthMin = 2000

const beginsWith = <A>(items: ReadonlyArray<A>, first: ReadonlyArray<A>): boolean => {
  if (first === items) return true
  if (first.length > items.length) return false
  for (let at = 0; at < first.length; at++) if (items[at] !== first[at]) return false
  return true
}

/** `convert` must always return an equal id for the same item, or undefined to leave it out. A source must not change after it was given. */
export const shardListing = <A>(
  convert: (item: A) => ShardId | undefined
): ((source: ReadonlyArray<A>) => Effect.Effect<ReadonlyArray<ShardId>>) => {
  const oneAtATime = inTurns(1)
  // Listings come in bursts, and the garbage collector may have the result after that.
  let last: WeakRef<Converted<A>> | undefined
  const knownStartOf = (source: ReadonlyArray<A>): Converted<A> => {
    const known = last?.deref()
    return known !== undefined && beginsWith(source, known.source) ? known : { source: [], ids: [] }
  }
  const atOnce = (source: ReadonlyArray<A>): ReadonlyArray<ShardId> => {
    const start = knownStartOf(source)
    const ids = start.ids.concat(source.slice(start.source.length).flatMap((item) => convert(item) ?? []))
    // The copy is cheap, and tolerates a small engine that lists an array which it changes later.
    last = new WeakRef({ source: source.slice(), ids })
    return ids
  }
  const extend = (known: Converted<A>, source: ReadonlyArray<A>): Effect.Effect<Converted<A>> => {
    if (source.length === known.source.length) return Effect.succeed({ source, ids: known.ids })
    const ids = known.ids.slice()
    const add = (item: A): void => {
      const id = convert(item)
      if (id !== undefined) ids.push(id)
    }
    return Effect.as(visitInSteps("storage.shard-listing", source.slice(known.source.length), add), { source, ids })
  }
  const shared = (source: ReadonlyArray<A>) =>
    Effect.suspend(() => {
      const start = knownStartOf(source)
      return Effect.flatMap(extend(start, source), (converted) => {
        last = new WeakRef(converted)
        // Each caller searches the whole listing, so each gets a turn of its own.
        return Effect.as(nextTurnOf("storage.shard-listing"), converted.ids)
      })
    })
  return (source) => (source.length < sharedLengthMin ? Effect.sync(() => atOnce(source)) : oneAtATime(shared(source)))
}

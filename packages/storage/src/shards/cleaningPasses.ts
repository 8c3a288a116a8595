/**
 * Keeps the periodic passes of an engine cheap when it has very many shards. A pass tests each shard synchronously, lets the event loop turn,
 * and runs less often.
 */
import { Steps } from "@effectmq/runtime/scheduler/Steps"

/** A test costs a few cache misses, so this many take a few milliseconds. */
const shardsPerInterval = 20_000
const stretchMax = 3
const testsPerLook = 256

/** The pause between two passes. It grows with the number of shards, up to three times the interval. */
export const passPauseMs = (intervalMs: number, shardCount: number): number =>
  intervalMs * Math.min(stretchMax, Math.max(1, shardCount / shardsPerInterval))

/**
 * Yields the items for which `isDue` holds, with pauses that also count the caller's work. Items that are added meanwhile are left for the
 * next pass. The parts of one pass must share their `steps`.
 */
export async function* dueInSteps<A>(
  items: Iterable<A>,
  isDue: (item: A, nowMs: number) => boolean,
  now: () => number,
  steps = new Steps("storage.cleaning-passes")
): AsyncGenerator<A> {
  const all = [...items]
  let nowMs = now()
  for (let at = 0; at < all.length; at++) {
    if (isDue(all[at], nowMs)) yield all[at]
    else if (at % testsPerLook !== 0) continue
    if (steps.isDue()) await steps.pause()
    nowMs = now()
  }
}

/**
 * Chooses the clients to disconnect when memory is short: those that hold the most, among those whose backlog does not shrink.
 */
import type { MemoryConsumer } from "@effectmq/runtime/memory/ClientRelief"

/** Disconnecting a client that holds less is not worth its reconnect. */
export const heldBytesMin = 16 * 1024

export interface Holding {
  readonly consumer: MemoryConsumer
  readonly bytes: number
}

export class StalledConsumers {
  private earlier = new WeakMap<MemoryConsumer, number>()

  /** Returns the clients that hold at least as much as at the previous survey, largest first. */
  survey(groups: Iterable<Iterable<MemoryConsumer>>): ReadonlyArray<Holding> {
    const { earlier } = this
    this.earlier = new WeakMap()
    const stalled: Array<Holding> = []
    for (const consumers of groups) {
      for (const consumer of consumers) {
        const bytes = consumer.heldBytes()
        if (bytes < heldBytesMin) continue
        this.earlier.set(consumer, bytes)
        if (bytes >= (earlier.get(consumer) ?? Number.POSITIVE_INFINITY)) stalled.push({ consumer, bytes })
      }
    }
    return stalled.sort((one, other) => other.bytes - one.bytes)
  }
}

/** The first clients that together hold `wantedBytes`. None is chosen if all hold less than `worthBytes`, because the memory is then elsewhere. */
export const largestOf = (stalled: ReadonlyArray<Holding>, wantedBytes: number, worthBytes: number): ReadonlyArray<Holding> => {
  if (stalled.reduce((sum, { bytes }) => sum + bytes, 0) < worthBytes) return []
  let [count, freedBytes] = [0, 0]
  while (count < stalled.length && freedBytes < wantedBytes) freedBytes += stalled[count++].bytes
  return stalled.slice(0, count)
}

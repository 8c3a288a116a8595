/**
 * Finds the clients from which the broker has read nothing for long. Their input waits for memory, but it holds memory itself.
 * If that input is what keeps memory short, the wait would never end. The broker would not even notice that such a client has left.
 */
import type { MemoryConsumer } from "@effectmq/runtime/memory/ClientRelief"
import { type Holding, heldBytesMin } from "./StalledConsumers.js"

export class PausedSenders {
  private earlier = new WeakMap<MemoryConsumer, { readonly position: number; readonly sinceMs: number }>()

  /** Returns the clients that have been paused at the same position for `pauseMs`, largest first. */
  survey(groups: Iterable<Iterable<MemoryConsumer>>, nowMs: number, pauseMs: number): ReadonlyArray<Holding> {
    const { earlier } = this
    this.earlier = new WeakMap()
    const paused: Array<Holding> = []
    for (const consumers of groups) {
      for (const consumer of consumers) {
        const input = consumer.pausedInput?.()
        if (input === undefined || input.bytes < heldBytesMin) continue
        const known = earlier.get(consumer)
        const pause = known?.position === input.position ? known : { position: input.position, sinceMs: nowMs }
        this.earlier.set(consumer, pause)
        if (nowMs - pause.sinceMs >= pauseMs) paused.push({ consumer, bytes: input.bytes })
      }
    }
    return paused.sort((one, other) => other.bytes - one.bytes)
  }
}

/**
 * Holds back the copies of a QoS 2 message for bound topics and queues until its origin is durable in the publisher's session. After a crash,
 * the client's retry then has the same origin, and so the same source id.
 *
 * Invariant: the copies of one publisher keep their order, whatever their QoS.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"

interface Held {
  readonly write: () => void
  isReady: boolean
}

/** A publisher with more waiting messages is slowed down. */
const congestedCount = 4096

export class HeldCopies {
  private readonly heldByPublisher = new Map<string, Fifo<Held>>()

  constructor(private readonly noteCongested: (publisher: string, store: { isCongested(): boolean }) => void) {}

  isHolding(publisher: string): boolean {
    return this.heldByPublisher.size > 0 && this.heldByPublisher.has(publisher)
  }

  /** `write` is called after the returned function, and after the earlier writes of the publisher. */
  hold(publisher: string, write: () => void): () => void {
    const waiting = this.heldByPublisher.get(publisher) ?? new Fifo<Held>()
    const held: Held = { write, isReady: false }
    this.heldByPublisher.set(publisher, waiting)
    waiting.push(held)
    if (waiting.length > congestedCount) this.noteCongested(publisher, { isCongested: () => waiting.length > congestedCount })
    return () => {
      held.isReady = true
      while (waiting.at(0)?.isReady === true) waiting.shift()?.write()
      if (waiting.length === 0 && this.heldByPublisher.get(publisher) === waiting) this.heldByPublisher.delete(publisher)
    }
  }
}

/**
 * Sessions by their client ids. A `LargeMap` iterates in the order of its hashes, so a scan of a million sessions would miss the processor's
 * caches for each of them, and so would the garbage collector. This table keeps the sessions in slots, roughly in the order of their creation.
 *
 * It may change during an iteration: a session that is there all the time is found once. A small table iterates in the order of insertion.
 */
import { LargeMap, partSizeMax } from "@effectmq/schemas/LargeMap"

export class SessionTable<S extends { readonly clientId: string }> {
  private readonly slotsByClientId = new LargeMap<string, number>()
  private readonly slots: Array<S | undefined> = []
  private readonly freeSlots: Array<number> = []

  get size(): number {
    return this.slotsByClientId.size
  }

  has(clientId: string): boolean {
    return this.slotsByClientId.has(clientId)
  }

  get(clientId: string): S | undefined {
    const slot = this.slotsByClientId.get(clientId)
    return slot === undefined ? undefined : this.slots[slot]
  }

  /** The table must have no session with this client id. */
  add(session: S): void {
    const slot = this.freeSlots.pop() ?? this.slots.length
    this.slots[slot] = session
    this.slotsByClientId.set(session.clientId, slot)
  }

  delete(clientId: string): void {
    const slot = this.slotsByClientId.get(clientId)
    if (slot === undefined) return
    this.slotsByClientId.delete(clientId)
    this.slots[slot] = undefined
    this.freeSlots.push(slot)
    if (this.size === 0 && this.slots.length > partSizeMax) this.slots.length = this.freeSlots.length = 0
  }

  values(): IterableIterator<S> {
    return this.size <= partSizeMax ? this.inMapOrder(this.slotsByClientId.values()) : this.inSlotOrder()
  }

  private *inMapOrder(slots: Iterable<number>): Generator<S> {
    for (const slot of slots) yield this.slots[slot] as S
  }

  private *inSlotOrder(): Generator<S> {
    for (const session of this.slots) if (session !== undefined) yield session
  }
}

/**
 * Sessions by their client ids. A `LargeMap` iterates in the order of its hashes, so a scan of a million sessions would miss the processor's
 * caches for each of them, and so would the garbage collector. This table keeps the sessions in slots, roughly in the order of their creation.
 *
 * It may change during an iteration: a session that is there all the time is found once. A small table iterates in the order of insertion.
 */
import { LargeMap, partSizeMax } from "@effectmq/runtime/collections/LargeMap"
import type { StoredHeader } from "./core/SessionRecords.js"

export interface SessionOwner extends Pick<StoredHeader, "user" | "external"> {
  readonly clientId: string
}

/** Sessions that belong to the table, and have not been rebuilt yet. */
export interface Dormant<S> {
  readonly size: number
  /** The ids of all stored sessions, including those that have been rebuilt. */
  clientIds(): Iterable<string>
  wasStored(clientId: string): boolean
  /** `ownerOf` and `wake` return undefined unless the session is dormant. `wake` adds the session to the table. */
  ownerOf(clientId: string): SessionOwner | undefined
  wake(clientId: string): S | undefined
  wakeAll(done: () => void): void
  stop(): void
}

export class SessionTable<S extends { readonly clientId: string }> {
  private readonly slotsByClientId = new LargeMap<string, number>()
  private readonly slots: Array<S | undefined> = []
  private readonly freeSlots: Array<number> = []
  dormant: Dormant<S> | undefined = undefined
  /** While sessions are dormant: the ids of the sessions that were not stored before the restart. */
  private newClientIds = new LargeMap<string, true>()

  get size(): number {
    return this.slotsByClientId.size + (this.dormant?.size ?? 0)
  }

  has(clientId: string): boolean {
    return this.get(clientId) !== undefined
  }

  get(clientId: string): S | undefined {
    return this.ifAwake(clientId) ?? this.dormant?.wake(clientId)
  }

  ifAwake(clientId: string): S | undefined {
    const slot = this.slotsByClientId.get(clientId)
    return slot === undefined ? undefined : this.slots[slot]
  }

  /** Rebuilds the dormant sessions in the background. It does not call back if there are none. */
  wakeAll(done: () => void): void {
    this.dormant?.wakeAll(() => {
      this.dormant = undefined
      this.newClientIds = new LargeMap()
      done()
    })
  }

  /** The table must have no session with this client id. */
  add(session: S): void {
    const slot = this.freeSlots.pop() ?? this.slots.length
    this.slots[slot] = session
    this.slotsByClientId.set(session.clientId, slot)
    if (this.dormant?.wasStored(session.clientId) === false) this.newClientIds.set(session.clientId, true)
  }

  delete(clientId: string): void {
    const slot = this.slotsByClientId.get(clientId)
    if (slot === undefined) return
    this.slotsByClientId.delete(clientId)
    this.newClientIds.delete(clientId)
    this.slots[slot] = undefined
    this.freeSlots.push(slot)
    if (this.size === 0 && this.slots.length > partSizeMax) this.slots.length = this.freeSlots.length = 0
  }

  /** Rebuilds each dormant session as it reaches it. */
  values(): IterableIterator<S> {
    const { dormant } = this
    return dormant === undefined ? this.awake() : this.byIds(dormant, this.newClientIds, (clientId) => this.get(clientId))
  }

  /** Like `values`, but it rebuilds nothing. A dormant session appears as its owner. */
  owners(): IterableIterator<S | SessionOwner> {
    const { dormant } = this
    if (dormant === undefined) return this.awake()
    return this.byIds(dormant, this.newClientIds, (clientId) => dormant.ownerOf(clientId) ?? this.ifAwake(clientId))
  }

  private *byIds<A>(
    dormant: Dormant<S>,
    added: ReadonlyMap<string, true>,
    find: (clientId: string) => A | undefined
  ): Generator<A> {
    for (const clientIds of [added.keys(), dormant.clientIds()])
      for (const clientId of clientIds) {
        const found = find(clientId)
        if (found !== undefined) yield found
      }
  }

  awake(): IterableIterator<S> {
    return this.size <= partSizeMax ? this.inMapOrder(this.slotsByClientId.values()) : this.inSlotOrder()
  }

  private *inMapOrder(slots: Iterable<number>): Generator<S> {
    for (const slot of slots) yield this.slots[slot] as S
  }

  private *inSlotOrder(): Generator<S> {
    for (const session of this.slots) if (session !== undefined) yield session
  }
}

/**
 * Sends the changes of this shard group's covered filters to their owners, in numbered rounds, and waits for the confirmations.
 *
 * Invariant: `whenConfirmed` calls back once each earlier change is confirmed by its owner, or has been passed to the routes that all groups learn.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { filtersPerMessage, type ToFilterOwner } from "@effectmq/schemas/rpc/FilterMessages"
import { chunksOf } from "effect/Iterable"
import { RouteBatches } from "../core/RouteBatches.js"
import type { CoveredFilter, CoveredFilters, CoverHost } from "./CoveredFilters.js"
import type { OwnerLayout } from "./OwnerLayout.js"
import type { OwnerLink } from "./OwnerLink.js"

export interface RegistrationsParts {
  readonly time: Pick<Time, "after" | "uptimeMs">
  readonly tenants: () => Iterable<{ readonly covered: CoveredFilters }>
  readonly processCount: () => number
  /** Drops the message if there is no link. The next link begins with `registerAll`. */
  readonly send: (ownerId: number, message: ToFilterOwner) => void
  /** Has `offer` called at the end of the tick. */
  readonly wake: () => void
}

interface Round {
  readonly number: number
  readonly dueMs: number
  readonly changes: ReadonlyArray<readonly [CoveredFilters, ReadonlyArray<CoveredFilter>]>
  ownerIds: ReadonlyArray<number>
}

interface Change {
  readonly is: "filters"
  readonly tenant: string
  readonly added: Array<string>
  readonly removed: Array<string>
  number: number | undefined
}

/** A filter whose owner is silent for so long is announced to all groups. */
const confirmMsMax = 1000

export class Registrations implements CoverHost {
  /** Until the sessions are restored, nothing is sent, and the other groups omit this one from no route. */
  isRestored = false
  readonly time: CoverHost["time"]
  private layout: OwnerLayout | undefined
  private lastNumber = 0
  private readonly changed = new Set<CoveredFilters>()
  private readonly batches: RouteBatches
  private readonly confirmedByOwner = new Map<number, number>()
  private readonly openRounds = new Fifo<Round>()
  private readonly waiters = new Fifo<{ readonly number: number; readonly goOn: () => void }>()

  constructor(private readonly parts: RegistrationsParts) {
    const { processCount, time, wake } = parts
    this.time = time
    this.batches = new RouteBatches({ time, wake, processCount, send: () => this.send() })
  }

  get hasOwners(): boolean {
    return this.layout !== undefined
  }

  /** Whether every change has been sent and confirmed. */
  get isSettled(): boolean {
    return this.changed.size + this.openRounds.size + this.waiters.size === 0
  }

  /** Any of the new owners may own a filter of the open rounds. */
  follow(layout: OwnerLayout | undefined): void {
    this.layout = layout
    this.confirmedByOwner.clear()
    if (layout !== undefined) for (const round of this.openRounds.values()) round.ownerIds = layout.ownerIds
  }

  /** Changes that are not urgent go with the next round, or at the next tick. */
  mark(filters: CoveredFilters, isUrgent: boolean): void {
    this.changed.add(filters)
    if (isUrgent) this.parts.wake()
  }

  tick(): void {
    this.advance()
    if (this.changed.size > 0) this.parts.wake()
  }

  /** Sends the changes, unless `RouteBatches` lets more of them gather. */
  offer(): void {
    if (this.changed.size > 0) this.batches.offer(this.openRounds.size === 0)
  }

  /** Sends all changes at once. */
  send(): void {
    this.batches.sent()
    const changes = Array.from(this.changed, (filters) => [filters, filters.take()] as const)
    const number = ++this.lastNumber
    this.changed.clear()
    if (this.isRestored) {
      const ownerIds = this.sendToOwners(changes, number)
      this.openRounds.push({ number, dueMs: this.parts.time.uptimeMs() + confirmMsMax, changes, ownerIds })
    }
    this.advance()
  }

  /** Sends all filters that the owner owns. Later changes need not wait for them, because no watcher omits this group before the last one. */
  registerAll(link: OwnerLink, isOwned: (slot: number) => boolean, start: string): void {
    const tenants = [...this.parts.tenants()]
    function* messages(): Generator<ToFilterOwner> {
      for (const { covered } of tenants)
        for (const added of chunksOf(covered.registered(isOwned), filtersPerMessage))
          yield { is: "filters", tenant: covered.tenant, added, removed: [] }
      yield { is: "complete" }
    }
    link.say({ is: "begin", start, number: this.lastNumber })
    link.sendAll(messages())
  }

  whenConfirmed(goOn: () => void): void {
    if (this.isSettled) return goOn()
    if (this.changed.size > 0) this.parts.wake()
    if (this.waiters.size > 0) this.batches.overlapped()
    this.waiters.push({ number: this.lastNumber + Math.min(1, this.changed.size), goOn })
  }

  confirmed(ownerId: number, number: number): void {
    this.confirmedByOwner.set(ownerId, number)
    this.advance()
  }

  /** Ends the rounds that are confirmed or overdue, and answers their waiters. */
  private advance(): void {
    const { openRounds, waiters } = this
    for (let round = openRounds.peek(); round !== undefined; round = openRounds.peek()) {
      const { dueMs, number, ownerIds } = round
      if (this.layout === undefined || !ownerIds.every((ownerId) => this.hasConfirmed(ownerId, number))) {
        if (this.layout !== undefined && this.parts.time.uptimeMs() <= dueMs) break
        this.announceUnconfirmed(round)
      }
      openRounds.shift()
    }
    const endedUpTo = (openRounds.peek()?.number ?? this.lastNumber + 1) - 1
    while ((waiters.peek()?.number ?? Number.POSITIVE_INFINITY) <= endedUpTo) waiters.shift()?.goOn()
    if (this.batches.isGathering && openRounds.size === 0) this.parts.wake()
  }

  stop(): void {
    this.batches.stop()
  }

  private hasConfirmed(ownerId: number, number: number): boolean {
    return (this.confirmedByOwner.get(ownerId) ?? -1) >= number
  }

  private announceUnconfirmed({ changes, number }: Round): void {
    const { layout } = this
    for (const [filters, changed] of changes) {
      for (const covered of changed)
        if (layout === undefined || !this.hasConfirmed(layout.ownerOfSlot(covered.slot), number)) filters.announce(covered)
    }
  }

  /** Returns the owners that must confirm the changes. */
  private sendToOwners(changes: Round["changes"], number: number): ReadonlyArray<number> {
    const { layout } = this
    if (layout === undefined) return []
    const lastByOwner = new Map<number, Change>()
    for (const [{ tenant }, changed] of changes) {
      for (const { filter, isRegistered, slot } of changed) {
        const ownerId = layout.ownerOfSlot(slot)
        let change = lastByOwner.get(ownerId)
        if (change?.tenant !== tenant || change.added.length + change.removed.length === filtersPerMessage) {
          if (change !== undefined) this.parts.send(ownerId, change)
          lastByOwner.set(ownerId, (change = { is: "filters", tenant, added: [], removed: [], number: undefined }))
        }
        if (isRegistered) change.added.push(filter)
        else change.removed.push(filter)
      }
    }
    for (const [ownerId, change] of lastByOwner) this.parts.send(ownerId, { ...change, number })
    return [...lastByOwner.keys()]
  }
}

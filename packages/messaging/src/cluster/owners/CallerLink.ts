/**
 * The link that a shard group has opened to this one as an owner of exact filters.
 */
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import type { Time } from "@effectmq/runtime/clock/Time"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { type FromFilterOwner, ToFilterOwner } from "@effectmq/schemas/rpc/FilterMessages"
import { Outbox } from "../links/Outbox.js"

export interface CallerEvents {
  handle(caller: CallerLink, message: ToFilterOwner): void
  closed(caller: CallerLink): void
}

interface OpenChange {
  number: number
  /** The watchers that were sent a part of the change, each with the number of the `check` that it must answer. */
  readonly checksByWatcher: Map<CallerLink, number>
}

/** Further changes are merged into the last one, and confirmed with it. A group that cannot reach the owner holds them all up. */
export const openChangesMax = 64

export class CallerLink implements NodeLinkHandler {
  readonly outbox: Outbox<FromFilterOwner>
  /** The watchers that were sent a part of the caller's current change. */
  readonly notified = new Set<CallerLink>()
  /** The caller relies on no answer of an earlier link or owner. */
  hasJoined = false
  /** The latest `check` that the caller has answered. */
  appliedUpTo = 0
  private lastCheck = 0
  private readonly openChanges = new Fifo<OpenChange>()
  private isClosed = false

  constructor(
    readonly groupId: number,
    private readonly link: NodeLink,
    time: Pick<Time, "afterTick">,
    private readonly events: CallerEvents
  ) {
    this.outbox = new Outbox(link, time)
  }

  /** The caller's change with this number has arrived completely. */
  endChange(number: number): void {
    const { openChanges } = this
    const last = openChanges.size < openChangesMax ? undefined : openChanges.at(openChanges.size - 1)
    const change = last ?? { number, checksByWatcher: new Map<CallerLink, number>() }
    if (last === undefined) openChanges.push(change)
    change.number = number
    for (const watcher of change.checksByWatcher.keys()) if (watcher.isClosed) change.checksByWatcher.delete(watcher)
    for (const watcher of this.notified) change.checksByWatcher.set(watcher, watcher.check())
    this.notified.clear()
  }

  /** Confirms the changes that their watchers have applied. To be called only while every group has joined, which voids the closed links. */
  confirm(): void {
    const { openChanges } = this
    const isApplied = ([watcher, check]: readonly [CallerLink, number]) => watcher.isClosed || watcher.appliedUpTo >= check
    let number: number | undefined
    while (openChanges.peek()?.checksByWatcher.entries().every(isApplied) === true) number = openChanges.shift()?.number
    if (number !== undefined) this.outbox.send({ is: "confirmed", number })
  }

  onFrame(frame: Uint8Array): void {
    if (!this.isClosed) this.events.handle(this, parseChecked(ToFilterOwner, frame))
  }

  onDrain(): void {
    this.outbox.drain()
  }

  close(reason: string): void {
    this.onClose()
    this.link.close(reason)
  }

  onClose(): void {
    if (this.isClosed) return
    this.isClosed = true
    this.outbox.close()
    this.events.closed(this)
  }

  private check(): number {
    this.outbox.send({ is: "check", number: ++this.lastCheck })
    return this.lastCheck
  }
}

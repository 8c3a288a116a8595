/**
 * Numbers the changes of this shard group's routes, sends them to the processes of the other groups, and waits for their confirmations.
 *
 * Invariant: `whenConfirmed` calls back once every online group has confirmed the earlier changes, or has had its time.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import type { OwnRoutes } from "../core/OwnRoutes.js"
import { RouteBatches } from "../core/RouteBatches.js"
import { encodeMessage } from "../links/PeerMessages.js"
import type { PeerGroup } from "../PeerGroup.js"
import { RouteFeed, wholeTable } from "./RouteFeed.js"

interface TenantRoutes {
  readonly own: OwnRoutes
  readonly space: { readonly tenant: string }
}

export interface RouteAnnouncementsParts {
  readonly time: Pick<Time, "after">
  readonly groupsById: ReadonlyMap<number, PeerGroup>
  readonly tenantsByName: ReadonlyMap<string, TenantRoutes>
  readonly uptimeMs: () => number
  /** Has `offer` called at the end of the tick. */
  readonly wake: () => void
  readonly warn: (message: string, fields: Readonly<Record<string, unknown>>) => void
}

/** Waits until the other groups have confirmed the change of routes with this number. */
interface RouteWaiter {
  readonly number: number
  readonly goOn: () => void
  readonly dueMs: number
}

/** How long a client waits for groups that are online and do not answer. */
const tellMsMax = 10_000

export class RouteAnnouncements {
  private lastNumber = 0
  private readonly feedsByRouter = new Map<string, RouteFeed>()
  private readonly changed = new Set<TenantRoutes>()
  private readonly batches: RouteBatches
  private readonly waiters: Array<RouteWaiter> = []

  constructor(private readonly parts: RouteAnnouncementsParts) {
    const { time, wake } = parts
    this.batches = new RouteBatches({ time, wake, processCount: () => this.processCount, send: () => this.send() })
  }

  /** The number of the latest change that was sent. */
  get number(): number {
    return this.lastNumber
  }

  /** The number of processes that get the announcements. */
  get processCount(): number {
    return this.feedsByRouter.size
  }

  /** The tenant's changes go out with the next announcement. */
  mark(tenant: TenantRoutes): void {
    this.changed.add(tenant)
  }

  /** Sends the changes, unless `RouteBatches` lets more of them gather. */
  offer(): void {
    if (this.changed.size > 0) this.batches.offer(this.isConfirmed(this.lastNumber))
  }

  /** The group has called from the process with this router. */
  feedFor(group: PeerGroup, router: string): RouteFeed {
    const feed = this.feedsByRouter.get(router) ?? new RouteFeed(() => wholeTable(this.parts.tenantsByName, this.lastNumber))
    this.feedsByRouter.set(router, feed)
    group.feed = feed
    group.isConfirming = false
    const used = new Set(Array.from(this.parts.groupsById.values(), (one) => one.feed))
    for (const [id, other] of this.feedsByRouter) if (!used.has(other)) this.feedsByRouter.delete(id)
    return feed
  }

  whenConfirmed(goOn: () => void): void {
    const number = this.lastNumber + this.changed.size
    if (this.waiters.at(-1)?.number !== number && this.isConfirmed(number)) goOn()
    else if (this.waiters.push({ number, goOn, dueMs: this.parts.uptimeMs() + tellMsMax }) > 1) this.batches.overlapped()
  }

  /** A group has confirmed a change, or no longer needs to. */
  confirmed(): void {
    const { waiters } = this
    let count = 0
    for (let known = -1; count < waiters.length; count++) {
      const { number } = waiters[count] as RouteWaiter
      if (number !== known && !this.isConfirmed(number)) break
      known = number
    }
    if (count > 0) for (const { goOn } of waiters.splice(0, count)) goOn()
    if (this.batches.isGathering) this.parts.wake()
  }

  private isConfirmed(number: number): boolean {
    for (const group of this.parts.groupsById.values()) if (!group.isOffline && !group.hasConfirmed(number)) return false
    return true
  }

  /** Sends all changes at once. */
  send(): void {
    this.batches.sent()
    for (const { own, space } of this.changed) {
      const change = encodeMessage({ is: "routes", tenant: space.tenant, number: ++this.lastNumber, changes: own.take() })
      for (const feed of this.feedsByRouter.values()) feed.send(change)
    }
    this.changed.clear()
  }

  /** Answers the waiters whose time is over. */
  expire(nowMs: number): void {
    const { waiters } = this
    if (waiters[0] === undefined || waiters[0].dueMs >= nowMs) return
    const silent = [...this.parts.groupsById.values()].filter((group) => !group.isOffline && !group.hasConfirmed(this.lastNumber))
    this.parts.warn("other shard groups have not confirmed subscriptions; answering clients anyway", {
      groups: silent.map(({ groupId }) => groupId).join(" ")
    })
    while (waiters[0] !== undefined && waiters[0].dueMs < nowMs) waiters.shift()?.goOn()
  }

  stop(): void {
    this.batches.stop()
  }
}

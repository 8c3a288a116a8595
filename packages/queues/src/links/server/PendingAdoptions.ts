/**
 * Gives resumed consumers and deliveries to their queues, and keeps those whose queues are not open yet.
 */
import type { Queue } from "../../Queue.js"
import type { QueueStorage } from "../../QueueStorage.js"
import { adoptConsumers } from "./adoptConsumers.js"
import type { ResumedQueue, ServedLink } from "./ServedLink.js"

export interface PendingAdoptionsPorts {
  /** Returns undefined if the queue is not open. */
  find(resumed: ResumedQueue): Queue | undefined
  /** A queue may no longer be held back. */
  released(): void
}

/** A queue with a placement is resumed by its id, and any other by its tenant and name. */
const isStoredIn = ({ id, tenant }: ResumedQueue, storage: QueueStorage): boolean =>
  tenant === undefined ? id === storage.queueId : tenant === storage.tenant

export class PendingAdoptions {
  /** By the id of the queue. */
  private readonly pendingById = new Map<string, ReadonlyArray<ResumedQueue>>()
  /** The pending ids of queues without a placement, which may be opened under a new id. */
  private readonly formerIdsByName = new Map<string, Set<string>>()
  /** The queues with claims that were not open when the last node had resumed. They are held back until they have adopted those. */
  private readonly claimedByName = new Map<string, Set<ResumedQueue>>()

  constructor(private readonly ports: PendingAdoptionsPorts) {}

  get isEmpty(): boolean {
    return this.pendingById.size === 0
  }

  /** Keeps a resumed queue without looking for it. */
  postpone(resumed: ResumedQueue): void {
    this.pendingById.set(resumed.id, [...(this.pendingById.get(resumed.id) ?? []), resumed])
  }

  /** The queues that are open adopt their consumers now, and the others when they open. */
  adopt(queues: ReadonlyArray<ResumedQueue>): void {
    const resumedByQueue = new Map<Queue, ReadonlyArray<ResumedQueue>>()
    for (const resumed of queues) {
      const queue = this.ports.find(resumed)
      if (queue === undefined) this.awaitOpening(resumed)
      else resumedByQueue.set(queue, [...(resumedByQueue.get(queue) ?? []), resumed])
    }
    for (const [queue, resumed] of resumedByQueue) {
      for (const one of resumed) this.release(one)
      adoptConsumers(queue, resumed)
    }
  }

  adoptAll(): void {
    const pending = this.all()
    this.pendingById.clear()
    this.adopt(pending)
  }

  opened(id: string, name: string): void {
    const ids = [...(this.formerIdsByName.get(name) ?? new Set<string>()).add(id)]
    const pending = ids.flatMap((one) => this.pendingById.get(one) ?? [])
    this.formerIdsByName.delete(name)
    for (const one of ids) this.pendingById.delete(one)
    this.adopt(pending)
  }

  /** The user of the link no longer needs a queue that it has resumed. */
  forget(link: ServedLink, id: string, handle: number): void {
    const pending = this.pendingById.get(id) ?? []
    const resumed = pending.find((one) => one.link === link && one.handle === handle)
    if (resumed === undefined) return
    link.abandon(resumed.claims)
    const others = pending.filter((one) => one !== resumed)
    if (others.length > 0) this.pendingById.set(id, others)
    else this.pendingById.delete(id)
    this.release(resumed)
  }

  forgetLink(link: ServedLink): void {
    for (const { handle, id } of this.all()) this.forget(link, id, handle)
  }

  /** Holds back the pending queues that have claims. Returns false if there are none. */
  holdClaimed(): boolean {
    const { claimedByName } = this
    for (const resumed of this.all()) {
      const { claims, name } = resumed
      if (claims.length > 0) claimedByName.set(name, (claimedByName.get(name) ?? new Set<ResumedQueue>()).add(resumed))
    }
    return claimedByName.size > 0
  }

  holds(name: string, storage: QueueStorage): boolean {
    if (this.claimedByName.size === 0) return false
    for (const resumed of this.claimedByName.get(name) ?? []) if (isStoredIn(resumed, storage)) return true
    return false
  }

  releaseAll(): void {
    this.claimedByName.clear()
    this.ports.released()
  }

  private release(resumed: ResumedQueue): void {
    const claimed = this.claimedByName.get(resumed.name)
    if (claimed?.delete(resumed) !== true) return
    if (claimed.size === 0) this.claimedByName.delete(resumed.name)
    this.ports.released()
  }

  private awaitOpening(resumed: ResumedQueue): void {
    const { id, name, tenant } = resumed
    this.postpone(resumed)
    if (tenant !== undefined) this.formerIdsByName.set(name, (this.formerIdsByName.get(name) ?? new Set<string>()).add(id))
  }

  private all(): ReadonlyArray<ResumedQueue> {
    return [...this.pendingById.values()].flat()
  }
}

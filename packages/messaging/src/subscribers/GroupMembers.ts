/**
 * The members of a shared subscription. A join, a leave and the search for a connected member do not visit the offline members.
 *
 * Invariant: `candidates` has the index of every connected member, and of every member that does not announce its connections.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import type { Match, QoS, Subscriber } from "./Subscriber.js"
import { IndexSet } from "./IndexSet.js"

class IndexesBySubscriber extends LargeMap<Subscriber, number> {
  protected override textOf({ clientId }: Subscriber): string {
    return clientId
  }
}

const isCandidate = (subscriber: Subscriber): boolean => subscriber.announcesOnline !== true || subscriber.online

export class GroupMembers {
  /** In the order of joining, except that the last member takes the place of one that leaves. */
  readonly matches: Array<Match> = []
  private readonly indexesBySubscriber = new IndexesBySubscriber()
  private readonly candidates = new IndexSet()
  private readonly countsByQos = [0, 0, 0]
  private durableCount = 0
  private unannouncedCount = 0

  get hasDurable(): boolean {
    return this.durableCount > 0
  }

  get highestQos(): QoS {
    return this.countsByQos[2] > 0 ? 2 : this.countsByQos[1] > 0 ? 1 : 0
  }

  get onlineCount(): number {
    if (this.unannouncedCount === 0) return this.candidates.size
    return this.matches.reduce((count, { subscriber }) => count + (subscriber.online ? 1 : 0), 0)
  }

  indexOf(subscriber: Subscriber): number | undefined {
    return this.indexesBySubscriber.get(subscriber)
  }

  /** Adds a member or replaces its match. Returns whether it was a member. */
  set(match: Match): boolean {
    const index = this.indexOf(match.subscriber)
    if (index !== undefined) this.count(this.matches[index], -1)
    this.count(match, 1)
    this.place(match, index ?? this.matches.length)
    return index !== undefined
  }

  delete(subscriber: Subscriber): boolean {
    const { matches } = this
    const index = this.indexOf(subscriber)
    if (index === undefined) return false
    this.count(matches[index], -1)
    this.indexesBySubscriber.delete(subscriber)
    const last = matches.pop() as Match
    this.candidates.set(matches.length, false)
    if (index < matches.length) this.place(last, index)
    return true
  }

  onlineChanged(subscriber: Subscriber): void {
    const index = this.indexOf(subscriber)
    if (index !== undefined) this.candidates.set(index, isCandidate(subscriber))
  }

  /**
   * Goes round once from the index `first`, and returns the index of the first connected member that has capacity.
   * Failing that, it returns the first connected member, or -1.
   */
  find(first: number): number {
    const { candidates, matches } = this
    let full = -1
    let from = first
    for (let left = candidates.size; left > 0; left--) {
      let index = candidates.next(from)
      if (index === -1) index = candidates.next(0)
      from = index + 1
      const { subscriber } = matches[index]
      if (!subscriber.online) continue
      if (subscriber.capacity > 0) return index
      if (full === -1) full = index
    }
    return full
  }

  private place(match: Match, index: number): void {
    this.matches[index] = match
    this.indexesBySubscriber.set(match.subscriber, index)
    this.candidates.set(index, isCandidate(match.subscriber))
  }

  private count({ qos, subscriber }: Match, by: number): void {
    this.countsByQos[qos] += by
    if (subscriber.durable) this.durableCount += by
    if (subscriber.announcesOnline !== true) this.unannouncedCount += by
  }
}

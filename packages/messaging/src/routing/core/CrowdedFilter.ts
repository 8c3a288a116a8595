/**
 * The subscriptions to a filter that has very many. They are kept in parts, so that a snapshot copies only the list of the parts. A part that
 * belongs to a snapshot is copied before its first change.
 */
import { isStored } from "../../subscribers/Match.js"
import type { Subscriber, Subscription } from "../../subscribers/Subscriber.js"
import { Crowd, partCount, partOf } from "./Crowd.js"

/**
 * A filter becomes crowded above this number of subscribers. The network gathers the output of up to 1,024 connections in a turn, so beyond
 * that, a burst of messages that are delivered at once would cost one write for each message and subscriber.
 */
export const crowdedAbove = 1024
/** A filter stays crowded down to this number, so that a few clients that come and go do not convert it again and again. */
export const crowdedDownTo = crowdedAbove / 4

export class CrowdedFilter {
  /** The subscribers that cannot be part of a crowd. */
  readonly outsiders = new Map<Subscriber, Subscription>()
  private readonly parts = new Array<Map<Subscriber, Subscription> | undefined>(partCount).fill(undefined)
  private readonly isInSnapshot = new Uint8Array(partCount)
  private loggedCount = 0
  private liveCount = 0
  private snapshot: Crowd | undefined = undefined

  constructor(subscriptions: ReadonlyMap<Subscriber, Subscription>) {
    for (const [subscriber, subscription] of subscriptions) this.set(subscriber, subscription)
  }

  get size(): number {
    return this.loggedCount + this.liveCount + this.outsiders.size
  }

  get(subscriber: Subscriber): Subscription | undefined {
    return (subscriber.crowdKey !== undefined ? this.parts[partOf(subscriber)] : this.outsiders)?.get(subscriber)
  }

  has(subscriber: Subscriber): boolean {
    return this.get(subscriber) !== undefined
  }

  set(subscriber: Subscriber, subscription: Subscription): void {
    if (subscriber.crowdKey === undefined) return void this.outsiders.set(subscriber, subscription)
    const part = this.partToChange(subscriber)
    this.count(subscriber, part.get(subscriber), -1)
    this.count(subscriber, subscription, 1)
    part.set(subscriber, subscription)
  }

  delete(subscriber: Subscriber): boolean {
    if (subscriber.crowdKey === undefined) return this.outsiders.delete(subscriber)
    const subscription = this.get(subscriber)
    this.count(subscriber, subscription, -1)
    return subscription !== undefined && this.partToChange(subscriber).delete(subscriber)
  }

  /** Returns the same crowd until a subscription changes. */
  crowd(): Crowd {
    if (this.snapshot === undefined) this.isInSnapshot.fill(1)
    return (this.snapshot ??= new Crowd([this.parts.slice()], this.loggedCount, this.liveCount))
  }

  toMap(): Map<Subscriber, Subscription> {
    return new Map([this.outsiders, ...this.parts].flatMap((part) => [...(part ?? [])]))
  }

  private partToChange(subscriber: Subscriber): Map<Subscriber, Subscription> {
    const at = partOf(subscriber)
    const known = this.parts[at]
    const part = known === undefined || this.isInSnapshot[at] === 1 ? new Map(known) : known
    this.parts[at] = part
    this.isInSnapshot[at] = 0
    this.snapshot = undefined
    return part
  }

  private count(subscriber: Subscriber, subscription: Subscription | undefined, by: number): void {
    if (subscription === undefined) return
    if (isStored(subscriber, subscription.qos)) this.loggedCount += by
    else this.liveCount += by
  }
}

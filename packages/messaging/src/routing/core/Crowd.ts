/**
 * The receivers of a topic to which very many sessions subscribe, such as a broadcast to a fleet. Listing them would take longer than a turn
 * of the event loop may, so a crowd is a snapshot of their subscriptions, and finds each match when it is needed.
 *
 * Invariant: a crowd never changes. Each subscriber has one match in it, whatever the number of its overlapping subscriptions.
 */
import { isStored, matchOf, mergeMatch } from "../../subscribers/Match.js"
import type { Match, Subscriber, Subscription } from "../../subscribers/Subscriber.js"

export const partCount = 512

/** The subscriptions to one filter, divided by the keys of their subscribers. */
export type Parts = ReadonlyArray<ReadonlyMap<Subscriber, Subscription> | undefined>

/** Subscribers that were created together lie together in memory. Keeping them in one part spares a pass most misses of the processor's caches. */
export const partOf = ({ crowdKey = 0 }: Subscriber): number => (crowdKey >> 7) % partCount

const subscriptionBytes = 40
const matchBytes = 120

const noMatches: ReadonlyMap<Subscriber, Match> = new Map()

export class Crowd {
  /** Set if it has no snapshot. It may then resolve to subscriptions of later epochs, which a pass skips. See `CrowdSnapshots`. */
  readonly epochMax: number | undefined = undefined

  constructor(
    private readonly filters: ReadonlyArray<Parts>,
    /** The members that get QoS 1 and 2 by way of the log. Both counts are too high if members subscribe to several of the filters. */
    readonly loggedCount: number,
    readonly liveCount: number,
    /** The matches of subscriptions to other filters, which have few subscribers. */
    private readonly others = noMatches
  ) {}

  /** Joins the crowds of single filters with each other, and with the matches of filters that have few subscribers. */
  static of(crowds: ReadonlyArray<Crowd>, others: ReadonlyArray<Match>): Crowd {
    if (crowds.length === 1 && others.length === 0) return crowds[0] as Crowd
    const filters = crowds.flatMap((crowd) => crowd.filters)
    const counts = { logged: 0, live: 0 }
    const count = (isLogged: boolean, by: number) => (counts[isLogged ? "logged" : "live"] += by)
    for (const { liveCount, loggedCount } of crowds) {
      count(true, loggedCount)
      count(false, liveCount)
    }
    for (const { qos, subscriber } of others) {
      let isLogged = isStored(subscriber, qos)
      for (const parts of filters) {
        const subscription = parts[partOf(subscriber)]?.get(subscriber)
        if (subscription === undefined) continue
        count(isStored(subscriber, subscription.qos), -1)
        isLogged ||= isStored(subscriber, subscription.qos)
      }
      count(isLogged, 1)
    }
    return new Crowd(filters, counts.logged, counts.live, new Map(others.map((match) => [match.subscriber, match])))
  }

  /** Returns the crowd to which a pass that begins now delivers. */
  resolve(): Crowd {
    return this
  }

  /** The same crowd for a message of QoS 1 or 2 that only its logged members are to get. */
  loggedOnly(): Crowd {
    return new Crowd(this.filters, this.loggedCount, 0, this.others)
  }

  /** Returns the memory of what is not in `counted` yet, and adds it there. Snapshots share all parts that have not changed between them. */
  countNewBytes(counted: WeakSet<object>): number {
    const isNew = (held: object): boolean => !counted.has(held) && counted.add(held).has(held)
    let bytes = isNew(this.others) ? matchBytes * this.others.size : 0
    for (const parts of this.filters) {
      if (!isNew(parts)) continue
      bytes += 8 * partCount
      for (const part of parts) if (part !== undefined && isNew(part)) bytes += subscriptionBytes * part.size
    }
    return bytes
  }

  matchOf(subscriber: Subscriber): Match | undefined {
    return this.merged(subscriber, partOf(subscriber), 0, this.others.get(subscriber))
  }

  *matches(): Generator<Match> {
    const { filters, others } = this
    for (const [subscriber, match] of others) yield this.merged(subscriber, partOf(subscriber), 0, match) as Match
    for (const [at, parts] of filters.entries()) {
      for (const [part, subscriptions] of parts.entries()) {
        for (const [subscriber, subscription] of subscriptions ?? []) {
          if (others.has(subscriber) || this.isBefore(subscriber, part, at)) continue
          yield this.merged(subscriber, part, at + 1, matchOf(subscriber, subscription, undefined)) as Match
        }
      }
    }
  }

  /** Whether the subscriber subscribes to one of the filters before the index `until`. */
  private isBefore(subscriber: Subscriber, part: number, until: number): boolean {
    for (let at = 0; at < until; at++) if (this.filters[at]?.[part]?.has(subscriber) === true) return true
    return false
  }

  /** Adds the subscriptions to the filters from the index `from` on. */
  private merged(subscriber: Subscriber, part: number, from: number, known: Match | undefined): Match | undefined {
    let match = known
    for (let at = from; at < this.filters.length; at++) {
      const subscription = this.filters[at]?.[part]?.get(subscriber)
      if (subscription === undefined) continue
      match = match === undefined ? matchOf(subscriber, subscription, undefined) : mergeMatch(match, subscription)
    }
    return match
  }
}

/**
 * The route of a message that was published while some durable subscribers had not been rebuilt. It decides which subscribers of a later
 * route get the message from the log.
 */
import { isLogged } from "../subscribers/Match.js"
import type { Route } from "./core/Route.js"
import type { Match, Subscriber } from "../subscribers/Subscriber.js"

export class PartialRoute {
  private matchesBySubscriber: ReadonlyMap<Subscriber, Match> | undefined

  constructor(
    private readonly route: Route,
    private readonly source: number
  ) {}

  /** A subscriber of this route keeps its match, even if it has subscribed again with another QoS. A `LateCrowd` has no matches to keep. */
  loggedMatchOf(later: Match, offset: number): Match | undefined {
    const { crowd, direct } = this.route
    this.matchesBySubscriber ??= new Map(direct.map((match) => [match.subscriber, match]))
    const earlier = this.matchesBySubscriber.get(later.subscriber) ?? crowd?.matchOf(later.subscriber)
    const match = earlier ?? (offset >= (later.since[this.source] ?? 0) ? later : undefined)
    return match !== undefined && isLogged(match) ? match : undefined
  }
}

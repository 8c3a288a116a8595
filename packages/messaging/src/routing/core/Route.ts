/**
 * All receivers of a topic at one time. `RouteTable` computes and caches routes, and a route never changes. Topics that match the same
 * filters may share one.
 */
import type { Destinations } from "../../messages/Destinations.js"
import type { Message } from "../../messages/Message.js"
import { unreached } from "../../messages/spellings.js"
import type { SharedGroup } from "../../subscribers/SharedGroup.js"
import type { LogEntry, Match, OpenPublish } from "../../subscribers/Subscriber.js"
import type { Crowd } from "./Crowd.js"
import type { StreamBinding } from "./StreamBinding.js"

/** The other shard groups that have a match for a topic. */
export interface PeerMatches {
  readonly count: number
  /** Chooses a shard group for each shared subscription that has members in several, and returns the route for that choice. */
  share(message: Message, route: Route): Route
  /** Whether a message of the topic counts as stored for the tenant's quota. */
  mayStore(topic: string, isStorageFull: boolean): boolean
  /** Those that get the message by way of its record in this group's log. */
  destinations(message: Message): Destinations
  /** Forwards a message of QoS 0 that is not retained. */
  pass(message: Message): void
  /** Forwards the message to all but its `destinations`. */
  send(publish: OpenPublish): void
  /** Forwards a record that release 0.6.0 wrote, which names no destinations. */
  readAgain(entry: LogEntry): void
}

export interface Route {
  /** Every subscriber, each once, apart from shared groups and from the members of `crowd`. */
  readonly direct: ReadonlyArray<Match>
  /** Those of `direct` that are fed at once even for QoS 1 and 2. */
  readonly live: ReadonlyArray<Match>
  /** Those of `direct` that QoS 1 and 2 reach by way of the log. */
  readonly logged: ReadonlyArray<Match>
  /** Only `routeWithCrowd` sets it, if a matching filter has very many subscribers. It then has all those with a `crowdKey`. */
  readonly crowd?: Crowd | undefined
  readonly groups: ReadonlyArray<SharedGroup>
  readonly streams: ReadonlyArray<StreamBinding>
  /** Other shard groups that have a match; undefined where there is none. */
  readonly peers: PeerMatches | undefined
  /** True where it is for messages that another shard group has passed on: they go no further. */
  readonly isReceived: boolean
  /** This route for such messages, once it was asked for. */
  received: Route | undefined
  /** The bucket of the topic for which it was made, and the version that `RouteVersions` then had for that bucket. */
  readonly version: number
  readonly bucket: number
}

const none: ReadonlyArray<never> = []

/** The route of a message that another shard group has passed on: that one has seen to groups and stored topics. */
export const receivedRoute = (route: Route): Route =>
  (route.received ??= {
    ...route,
    groups: none,
    streams: route.streams.filter(({ taker }) => taker !== undefined && taker.isOnEveryNode !== true),
    peers: undefined,
    isReceived: true
  })

/** The route without the shared subscriptions and bindings that have had the message under another topic. `isWithheld` decides for subscribers. */
export const unreachedRoute = (message: Message, route: Route): Route =>
  message.earlierTopics === undefined
    ? route
    : { ...route, groups: unreached(message, route.groups), streams: unreached(message, route.streams), received: undefined }

/**
 * Stands in for durable subscribers that a restart has not rebuilt yet, so that a space can serve without them.
 *
 * Invariants, until it is released
 * - Every message of QoS 1 or 2 is appended to the log, except for topics that begin with `$`. Other shard groups forward all such messages.
 * - The log finds the durable subscribers of such a message only when it gives the message out. A subscriber that is rebuilt later reads it from the log.
 * - The log is not trimmed, and backlogs are not counted.
 */
import { countBacklog } from "../log/BacklogCount.js"
import type { Subscriber } from "../subscribers/Subscriber.js"
import type { TenantSpace } from "./TenantSpace.js"

const everything = "#"

/** No MQTT client can have this id [MQTT-1.5.4-2]. */
export const standInClientId = "\0"

/** A stand-in is announced to other shard groups as an exclusive subscription, which attracts no messages. No client can have this filter. */
const announcedFilter = "\0"

/** Whether any shard group has a stand-in, so that a message counts as routed although it may have no subscriber. */
export const hasStandIn = ({ log, peers }: TenantSpace): boolean =>
  log.lacksReaders || peers?.isExclusive(announcedFilter) === true

/** Whether stand-ins are the only known receivers of the topic. The streams of `publisher` do not count. */
export const reachesOnlyStandIns = ({ peers, routes }: TenantSpace, topic: string, publisher: object): boolean => {
  if (topic.startsWith("$")) return false
  const { crowd, direct, groups, streams } = routes.routeWithCrowd(topic)
  if (crowd !== undefined || groups.length > 0 || streams.some(({ taker }) => taker !== publisher)) return false
  return (
    direct.every(({ subscriber }) => subscriber.clientId === standInClientId) &&
    peers?.hasRealMatch(topic, announcedFilter) !== true
  )
}

/** Rebuilding a subscriber takes about as long as searching this many offsets of the log. */
const offsetsPerSubscriber = 8

/** Must be called before `TenantSpace.restored`. The result releases the stand-in, once all subscribers have subscribed again. */
export const addStandIn = (space: TenantSpace, subscriberCount = 0): (() => void) => {
  const { log, routes, time } = space
  const standIn: Subscriber = {
    clientId: standInClientId,
    durable: true,
    online: false,
    capacity: 0,
    readsAgain: false,
    // The missing subscribers may have any filter, so every spelling of a routing key must be logged.
    mayRead: () => false,
    deliver: () => {},
    deliverLogged: () => {}
  }
  const options = { group: undefined, noLocal: false, retainAsPublished: false, subscriptionId: undefined, since: undefined }
  space.subscribe(standIn, { ...options, filter: everything, qos: 2 })
  log.lacksReaders = true
  // The count waits for the rebuild, so returning clients may search for their messages meanwhile.
  for (const count of log.counts) count.addSpareOffsets(Math.floor((subscriberCount * offsetsPerSubscriber) / log.sourceCount))
  space.peers?.setExclusive(announcedFilter, true)
  // The other groups must have all the real routes before they lose this one.
  return () =>
    space.whenRouted(() => {
      space.unsubscribe(standIn, everything, undefined)
      space.peers?.setExclusive(announcedFilter, false)
      log.lacksReaders = false
      countBacklog(routes, log, time)
    })
}

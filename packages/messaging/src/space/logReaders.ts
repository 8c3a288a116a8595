/**
 * Finds the receivers of the entries that are read from a tenant's log. An entry is read for feeds that are behind, or because another
 * writer has appended it.
 */
import { groupsFor } from "../routing/core/ChosenRoutes.js"
import { isWithheld } from "../subscribers/Match.js"
import { unreachedRoute } from "../routing/core/Route.js"
import { emptyRoute, type RouteTable } from "../routing/core/RouteTable.js"
import type { LogReaders, MessageLog } from "../log/MessageLog.js"
import type { Message } from "../messages/Message.js"
import type { SharedGroup } from "../subscribers/SharedGroup.js"
import type { SpacePeers } from "../SpacePeers.js"
import type { LogEntry, Match } from "../subscribers/Subscriber.js"
import { deliverIfDue } from "../delivery/CrowdPass.js"
import type { LiveDeliveries } from "../delivery/LiveDeliveries.js"
import { isTransfer } from "../routing/Transfer.js"

interface Space {
  readonly routes: RouteTable
  readonly log: MessageLog
  readonly peers: SpacePeers | undefined
}

const deliver = (entry: LogEntry, match: Match | undefined): void => {
  if (match !== undefined && !isWithheld(match, entry.message)) deliverIfDue(entry, match)
}

export const readersOf = (
  space: Space,
  live: LiveDeliveries,
  dispatchToGroup: (group: SharedGroup, message: Message) => void
): LogReaders => {
  const { log, routes } = space
  const isCrowded = ({ message }: LogEntry): boolean => (routes.logReaders(message.topic).crowd?.loggedCount ?? 0) > 0
  return {
    wantsAgain(topic) {
      if (space.peers?.readsAgain === true) return true
      const { crowd, groups, logged } = routes.logReaders(topic)
      if (crowd !== undefined && crowd.loggedCount > 0) return true
      for (const { subscriber } of logged) if (subscriber.readsAgain !== false) return true
      return groups.some(({ feed }) => feed?.isAboard === true)
    },

    crowdedCount: (entries) => (routes.hasCrowds ? entries.filter(isCrowded).length : 0),

    readAgain(entry) {
      const { message, source } = entry
      const route = unreachedRoute(message, routes.routeWithCrowd(message.topic))
      space.peers?.readAgain(entry, route)
      if (message.destinations?.isCopy === true) return
      const { crowd, logged } = isTransfer(message) ? emptyRoute : route
      for (const match of logged) if (match.subscriber.readsAgain !== false) deliver(entry, match)
      if (crowd !== undefined) for (const member of log.replay(source).crowdMembers()) deliver(entry, crowd.matchOf(member))
      for (const group of groupsFor(message, route.groups, space.peers?.nodeId)) group.feed?.offer(entry, group)
    },

    routeOf: ({ message }) => unreachedRoute(message, routes.routeWithCrowd(message.topic)),

    mustWait: ({ message }, route) => live.hasNoRoomFor(message, route),

    /** Subscribers get the message as if it had been published here. The log has given it to the logged members of the crowd already. */
    appendedElsewhere(entry, route = routes.routeWithCrowd(entry.message.topic)) {
      const { message } = entry
      live.deliver(message, route, false)
      for (const match of route.logged) deliver(entry, match)
      for (const group of unreachedRoute(message, route).groups) {
        if (group.feed !== undefined) group.feed.offer(entry, group)
        else dispatchToGroup(group, message)
      }
    }
  }
}

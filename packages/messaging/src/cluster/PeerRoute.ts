/**
 * The other nodes that have a match for one topic, and how a message goes to each: at once, or by way of this node's log.
 *
 * By the log go messages of QoS 1 and 2 for stored subscriptions, and those of QoS 2 with an origin for all: a crash of this node may make
 * its client publish them again, and the log then knows that they were received.
 */
import { groupKey } from "../core/GroupNodes.js"
import type { PeerMatches, Route } from "../core/RouteTable.js"
import type { Message } from "../Message.js"
import type { LogEntry, OpenPublish } from "../Subscriber.js"
import type { GroupMatch } from "./GroupMatch.js"
import type { PeerSpace } from "./PeerSpace.js"

export interface PeerMatch {
  readonly peer: PeerSpace
  readonly storedSince: ReadonlyArray<number> | undefined
  readonly since: ReadonlyArray<number>
}

const isOnce = ({ qos, origin }: Message): boolean => qos === 2 && origin !== undefined

const goesByLog = ({ storedSince }: PeerMatch, message: Message): boolean =>
  message.qos > 0 && (storedSince !== undefined || isOnce(message))

export class PeerRoute implements PeerMatches {
  constructor(
    readonly matches: ReadonlyArray<PeerMatch>,
    /** Shared groups, of which a message is for one node each. */
    private readonly groups: ReadonlyArray<GroupMatch>,
    private readonly ownNodeId: number
  ) {}

  share(message: Message, route: Route): Route {
    if (this.groups.length === 0) return route
    const shared: Record<string, number> = {}
    const matches = [...this.matches]
    let { groups } = route
    for (const match of this.groups) {
      const own = route.groups.find((group) => groupKey(group) === match.key)
      const chosen = match.choose(message, own)
      shared[match.key] = chosen?.peer.node.nodeId ?? this.ownNodeId
      if (chosen === undefined) continue
      groups = groups.filter((group) => group !== own)
      const index = matches.findIndex(({ peer }) => peer === chosen.peer)
      const known = matches[index]
      if (known === undefined) matches.push(chosen)
      else matches[index] = { ...known, storedSince: known.storedSince ?? chosen.storedSince }
    }
    message.shared = shared
    const peers = matches.length === 0 ? undefined : new PeerRoute(matches, [], this.ownNodeId)
    return { ...route, groups, peers }
  }

  get count(): number {
    return this.matches.length
  }

  has(nodeId: number): boolean {
    return this.matches.some(({ peer }) => peer.node.nodeId === nodeId)
  }

  /** A message of QoS 0 that is not retained. */
  pass(message: Message): void {
    for (const { peer } of this.matches) peer.send(message, undefined)
  }

  needsLog(message: Message): boolean {
    return this.matches.some((match) => goesByLog(match, message))
  }

  /** To those that get it without the log. */
  send(publish: OpenPublish): void {
    const { message } = publish
    for (const match of this.matches) {
      if (!goesByLog(match, message)) match.peer.send(message, message.qos > 0 ? publish : undefined)
    }
  }

  /** It has committed in the log. */
  committed(publish: OpenPublish): void {
    for (const match of this.matches) if (goesByLog(match, publish.message)) match.peer.committed(publish)
  }

  get wantsAgain(): boolean {
    return (
      this.matches.some(({ peer }) => peer.readsAgain) ||
      this.groups.some(({ nodes }) => nodes.some(({ peer }) => peer.readsAgain))
    )
  }

  readAgain(entry: LogEntry): void {
    const { message, source, offset } = entry
    for (const match of this.matches) {
      const since = isOnce(message) ? match.since : match.storedSince
      const isWanted = message.qos > 0 && since !== undefined && offset >= (since[source] ?? 0)
      // Persistent sessions may have come or gone since it took this way, and it is still due to the other clients there.
      if (isWanted || match.peer.isAwaited(entry)) match.peer.readAgain(entry)
    }
    for (const { key, nodes } of this.groups) {
      const chosen = nodes.find(({ peer }) => peer.node.nodeId === message.shared?.[key])
      if (message.qos > 0 && chosen !== undefined) chosen.peer.readAgain(entry)
    }
  }
}

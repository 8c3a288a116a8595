/**
 * The other shard groups that have a match for a topic, and how a message goes to each. Topics with the same shared subscriptions use one object.
 *
 * A QoS 2 message goes by way of this group's log if it is for a stored subscription, so that it keeps its identity through a crash of either
 * group. So does one with an origin: a crash may make its client publish it again, and the log then knows that it was received.
 */
import { type Destinations, destinationsOf, noDestinations } from "../../messages/Destinations.js"
import { areSameGroups, groupKey } from "../../routing/core/GroupNodes.js"
import type { PeerMatches, Route } from "../../routing/core/Route.js"
import { parseChoices, type SharedChoices, unknownSubscriptions } from "../../messages/SharedChoices.js"
import type { Message } from "../../messages/Message.js"
import type { SharedGroup } from "../../subscribers/SharedGroup.js"
import type { LogEntry, OpenPublish } from "../../subscribers/Subscriber.js"
import type { Forwarder } from "../forwarding/Forwarder.js"
import type { SharedChoice } from "../forwarding/SharedChoice.js"

export interface PeerMatch {
  readonly forwarder: Forwarder
  readonly isStored: boolean
}

export interface RouteContext {
  readonly groupId: number
  /** Counts a prepared route against the tenant's limit. */
  prepared(): void
  /** Asks the topic's owner which groups have it as an exact filter. */
  watch(topic: string): void
  /** See `SpacePeers.awaitsOwner`. */
  awaitsOwner(topic: string): boolean
}

/** A tree with one level for each shared subscription. Its leaves hold the outcome of that series of choices. */
interface Prepared {
  readonly parent: Prepared | undefined
  readonly chosen: number
  readonly next: Array<Prepared | undefined>
  outcome: Outcome | undefined
}

/** What one series of choices comes to, for every topic. */
interface Outcome {
  readonly shared: SharedChoices
  /** The shared subscriptions whose members in this group get the message. */
  readonly groups: ReadonlyArray<SharedGroup>
  readonly peers: PeerRoute | undefined
  /** The topic's route that was asked for last, and that route with these choices. */
  base: Route | undefined
  route: Route | undefined
}

const goesByLog = ({ isStored }: PeerMatch, { origin, qos }: Message): boolean => qos === 2 && (isStored || origin !== undefined)

const isStoredMatch = ({ isStored }: PeerMatch): boolean => isStored
const hasStoredMembers = ({ remote }: SharedChoice): boolean => remote.some(isStoredMatch)

export class PeerRoute implements PeerMatches {
  private root: Prepared | undefined
  /** The shared subscriptions with members in this group for which `root` was prepared. */
  private groups: ReadonlyArray<SharedGroup> = []
  /** This group's members for each of `choices`. */
  private own: ReadonlyArray<SharedGroup | undefined> = []
  private stored: Destinations | undefined
  private all: Destinations | undefined

  constructor(
    private readonly matches: ReadonlyArray<PeerMatch>,
    private readonly choices: ReadonlyArray<SharedChoice>,
    private readonly context: RouteContext,
    /** One of the groups gets all messages, because its subscriptions are unknown. */
    private readonly isGuess = false,
    /** The route has all groups with a cover for the topic, because its owner has not answered. */
    private readonly isUnanswered = false
  ) {}

  share(message: Message, route: Route): Route {
    const { choices } = this
    // Receivers look up routes too, so only a message that is forwarded begins a watch.
    if (this.isUnanswered) this.context.watch(message.topic)
    if (choices.length === 0 && !this.isGuess) return route
    if (this.root === undefined || !areSameGroups(route.groups, this.groups)) {
      this.root = { parent: undefined, chosen: 0, next: [], outcome: undefined }
      this.groups = route.groups
      this.own = choices.map(({ key }) => route.groups.find((group) => groupKey(group) === key))
    }
    let node = this.root
    for (let at = 0; at < choices.length; at++) {
      const chosen = (choices[at] as SharedChoice).choose(message, this.own[at])
      node = node.next[chosen + 1] ??= { parent: node, chosen, next: [], outcome: undefined }
    }
    const outcome = (node.outcome ??= this.prepare(node))
    message.shared = outcome.shared
    if (outcome.base !== route) {
      outcome.base = route
      outcome.route = { ...route, groups: outcome.groups, peers: outcome.peers }
    }
    return outcome.route as Route
  }

  get count(): number {
    return this.matches.length
  }

  mayStore(topic: string, isStorageFull: boolean): boolean {
    if (!this.matches.some(isStoredMatch) && !this.choices.some(hasStoredMembers)) return false
    // A cover alone is no reason for a refusal. The owner is asked for the whole shape, so messages pass only once, and briefly.
    return !(isStorageFull && this.isUnanswered && this.context.awaitsOwner(topic))
  }

  pass(message: Message): void {
    for (const { forwarder } of this.matches) forwarder.send(message, undefined)
  }

  destinations({ origin, qos }: Message): Destinations {
    if (qos < 2) return noDestinations
    const of = (matches: ReadonlyArray<PeerMatch>) => destinationsOf(matches.map(({ forwarder }) => forwarder.group.groupId))
    if (origin !== undefined) return (this.all ??= of(this.matches))
    return (this.stored ??= of(this.matches.filter(isStoredMatch)))
  }

  send(publish: OpenPublish): void {
    const { message } = publish
    for (const match of this.matches) {
      if (message.qos === 1 && match.isStored) match.forwarder.sendStored(publish)
      else if (!goesByLog(match, message)) match.forwarder.send(message, message.qos > 0 ? publish : undefined)
    }
  }

  readAgain(entry: LogEntry): void {
    const { message } = entry
    if (message.qos === 0) return
    for (const match of this.matches) if (match.isStored || goesByLog(match, message)) match.forwarder.readAgain(entry)
    for (const { key, remote } of this.choices) {
      remote.find(({ forwarder }) => forwarder.group.groupId === message.shared?.[key])?.forwarder.readAgain(entry)
    }
  }

  private prepare(leaf: Prepared): Outcome {
    const { choices, context } = this
    const matches = [...this.matches]
    let { groups } = this
    const shared: Record<string, number> = this.isGuess ? { [unknownSubscriptions]: 0 } : {}
    if (this.isGuess) for (const group of groups) shared[groupKey(group)] = context.groupId
    for (let node = leaf, at = choices.length - 1; node.parent !== undefined; node = node.parent, at--) {
      const { key, remote } = choices[at] as SharedChoice
      const chosen = remote[node.chosen]
      shared[key] = chosen?.forwarder.group.groupId ?? context.groupId
      if (chosen === undefined) continue
      groups = groups.filter((group) => group !== this.own[at])
      const index = matches.findIndex(({ forwarder }) => forwarder === chosen.forwarder)
      if (index < 0) matches.push(chosen)
      else if (chosen.isStored) matches[index] = chosen
    }
    context.prepared()
    const peers = matches.length === 0 ? undefined : new PeerRoute(matches, [], context)
    return { shared: parseChoices(JSON.stringify(shared)), groups, peers, base: undefined, route: undefined }
  }
}

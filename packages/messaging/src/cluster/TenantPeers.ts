/**
 * One tenant's subscribers on other nodes, and what the others are told of those here.
 */
import { exclusivePrefix, membersOf, OwnRoutes, type RouteChange, storedKind } from "../core/OwnRoutes.js"
import { filterOfGroup, type PeerGroup, PeerTable } from "../core/PeerTable.js"
import type { PeerMatches } from "../core/RouteTable.js"
import { isBridgeState } from "../core/TopicFilter.js"
import type { Message } from "../Message.js"
import type { Acknowledger } from "../Publish.js"
import type { OpenPublish } from "../Subscriber.js"
import type { KeptWill, SpacePeers } from "../SpacePeers.js"
import type { TenantSpace } from "../TenantSpace.js"
import { GroupMatch, type GroupTurns } from "./GroupMatch.js"
import type { PeerNode } from "./PeerNode.js"
import type { PeerOrigin } from "./PeerInbox.js"
import { PeerRoute } from "./PeerRoute.js"
import { PeerSpace } from "./PeerSpace.js"
import type { PeerStore } from "./PeerStore.js"
import { PeerWills } from "./PeerWills.js"
import type { TenantWord } from "./PeerWords.js"
import { RetainedCopy } from "./RetainedCopy.js"

/** The other nodes, and what all tenants share. */
export interface TenantNodes {
  /** Of this node. */
  readonly nodeId: number
  node(nodeId: number): PeerNode | undefined
  nodes(): Iterable<PeerNode>
  /** The others are to be told of something. */
  markTenant(tenant: TenantPeers): void
  isHolding(message: Message, isWill: boolean): boolean
  hold(space: TenantSpace, message: Message, acknowledger: Acknowledger | undefined, token: number): void
  whenTold(callback: () => void): void
}

export class TenantPeers implements SpacePeers {
  readonly own: OwnRoutes
  readonly wills: PeerWills
  private readonly table = new PeerTable()
  /** By node: what it has told of all there is, until it has told all. */
  private readonly freshByNode = new Map<number, Set<string>>()
  private readonly spaces = new Map<PeerNode, PeerSpace>()
  private readonly copies = new Map<PeerNode, RetainedCopy>()
  private readonly turnsByGroup = new WeakMap<PeerGroup["interestByNode"], GroupTurns>()

  constructor(
    readonly space: TenantSpace,
    /** Its place in what this node says of tenants. */
    private readonly place: number,
    private readonly peers: TenantNodes,
    private readonly store: PeerStore,
    /** From other nodes' logs, in this one's behind where `PeerStore.heard` says. */
    private readonly found: ReadonlyArray<PeerOrigin>
  ) {
    this.own = new OwnRoutes(() => peers.markTenant(this))
    this.wills = new PeerWills(space)
    space.routes.watcher = this.own
    space.routes.elsewhere = (topic) => this.route(topic)
    for (const [nodeId, filter, since] of store.filters()) this.table.set(nodeId, filter, { kinds: storedKind, since })
  }

  /** The node is known: what came from it before a restart is too. */
  recall(node: PeerNode): void {
    const { inbox, nodeId } = node
    // What waits for it in the log is held from now on.
    if (this.store.position(nodeId) !== undefined) this.spaceOf(node)
    const heard = this.store.heard(nodeId)
    const found = this.found.filter((origin) => origin.nodeId === nodeId)
    const log = found.at(-1)?.log ?? heard?.log
    if (log === undefined) return
    const known = found.flatMap((origin) => (origin.log === log ? [[origin.source, origin.offset] as const] : []))
    const { ahead = [], positions = [] } = heard?.log === log ? heard : {}
    inbox.recall(this.space.tenant, log, positions, [...ahead, ...known])
  }

  // --- for the tenant's space

  onFenced: SpacePeers["onFenced"] = () => {}
  onExclusiveLost: (filter: string) => void = () => {}

  isExclusive(filter: string): boolean {
    return this.table.isExclusive(filter)
  }

  setExclusive(filter: string, isHeld: boolean): void {
    this.own.subscribed(exclusivePrefix + filter, false, isHeld ? 1 : -1)
  }

  setWill(clientId: string, will: KeptWill | undefined): void {
    if (this.wills.set(clientId, will)) this.peers.markTenant(this)
  }

  clientCame(clientId: string, startsNew: boolean): void {
    this.wills.clientCame(clientId, startsNew)
  }

  get nodeId(): number {
    return this.peers.nodeId
  }

  /** Whether the message waits: it is not certain whom it is for. */
  isHolding(message: Message, isWill: boolean): boolean {
    return this.peers.isHolding(message, isWill)
  }

  hold(message: Message, acknowledger: Acknowledger | undefined, token: number): number {
    this.peers.hold(this.space, message, acknowledger, token)
    return 1
  }

  /** Calls back when every node that is there goes by the subscriptions of now. */
  whenTold(callback: () => void): void {
    this.peers.whenTold(callback)
  }

  /** Gives a retained message to the nodes where nobody is subscribed to it: all of them keep it. */
  spread(publish: OpenPublish, known: PeerMatches | undefined): void {
    const { message } = publish
    // Each node publishes its own figures under the same names.
    if (message.topic.startsWith("$SYS/") && !isBridgeState(message.topic)) return
    for (const node of this.peers.nodes()) {
      if (known?.has(node.nodeId) === true) continue
      this.spaceOf(node).send(message, message.qos > 0 ? publish : undefined)
    }
  }

  /** Writes where the others stand in this node's log, and this one in theirs. */
  save(): void {
    const { tenant, log } = this.space
    for (const node of this.peers.nodes()) {
      const space = this.spaces.get(node)
      space?.releasePassed()
      if (space !== undefined) this.store.setPosition(node.nodeId, space.positions)
      const copy = this.copies.get(node)
      copy?.settle()
      if (copy?.log !== undefined) this.store.setCopied(node.nodeId, { log: copy.log, position: copy.position })
      for (const [of, name, positions] of node.inbox.positions()) {
        if (of === tenant) this.store.setHeard(node.nodeId, { log: name, positions, ahead: node.inbox.ahead(tenant) })
      }
    }
    this.store.heardFrom = Array.from({ length: log.sourceCount }, (_, source) => log.told(source))
    // Before the log lets go of what is told by it alone.
    this.store.flush()
  }

  flush(): void {
    this.store.flush()
  }

  /** `theirs`: the tenants there, as far as the other has said. */
  copyRetained(node: PeerNode, theirs: ReadonlyArray<TenantWord>): RetainedCopy | undefined {
    const { tenant, retained } = this.space
    const log = theirs.find(({ name }) => name === tenant)?.log
    const known = this.copies.get(node)
    if (known !== undefined) {
      known.follow(log)
      return undefined
    }
    const copied = this.store.copied(node.nodeId)
    const copy = new RetainedCopy(node, { tenant, place: this.place, retained }, copied?.position ?? 0, copied?.log)
    copy.follow(log)
    this.copies.set(node, copy)
    node.copies.set(tenant, copy)
    return copy
  }

  // --- what the others say

  /** `done` when a restart of this node would know it. */
  learn(node: PeerNode, changes: ReadonlyArray<RouteChange>, isWhole: boolean, done: () => void): void {
    const ends = this.space.log.ends()
    const start = ends.map(() => 0)
    // What this node has in its log may be for a client that was there before it began.
    const since = isWhole && !node.hasToldAll ? start : ends
    let fresh = this.freshByNode.get(node.nodeId)
    if (isWhole && fresh === undefined) {
      fresh = new Set()
      this.freshByNode.set(node.nodeId, fresh)
    }
    // What was kept for it under `#` is for the filters that take its place.
    const all = isWhole ? this.table.get(node.nodeId, "#") : undefined
    const storedSince = all?.kinds === storedKind ? all.since : ends
    for (const [filter, kinds] of changes) {
      if (isWhole) fresh?.add(filter)
      this.set(node.nodeId, filter, kinds, since, storedSince)
    }
    this.spaceOf(node)
    this.store.whenWritten(done)
  }

  /** It has told all: the rest is no more. */
  endWhole(node: PeerNode, done: () => void): void {
    const fresh = this.freshByNode.get(node.nodeId)
    this.freshByNode.delete(node.nodeId)
    for (const filter of [...this.table.filtersOf(node.nodeId).keys()]) {
      if (fresh?.has(filter) !== true) this.set(node.nodeId, filter, 0, [], [])
    }
    this.store.whenWritten(done)
  }

  /** Its clients are gone, or will be: what is stored there stays. */
  fenced(node: PeerNode): void {
    for (const [filter, { kinds }] of [...this.table.filtersOf(node.nodeId)]) {
      this.set(node.nodeId, filter, kinds & storedKind, [], [])
    }
  }

  /** It was lost before it told what it stores: all waits for it until it does. */
  keepAllFor(node: PeerNode): void {
    const ends = this.space.log.ends()
    this.set(node.nodeId, "#", storedKind, ends, ends)
    this.spaceOf(node)
  }

  /** It has left the cluster. */
  removed(node: PeerNode): void {
    for (const filter of [...this.table.filtersOf(node.nodeId).keys()]) this.set(node.nodeId, filter, 0, [], [])
    this.wills.forget(node.nodeId)
    this.spaces.delete(node)
    this.copies.delete(node)
    this.store.setPosition(node.nodeId, undefined)
    this.store.setHeard(node.nodeId, undefined)
    this.store.setCopied(node.nodeId, undefined)
  }

  /** `since`, where it is new; `ends`, where it is stored from now on. */
  private set(nodeId: number, filter: string, kinds: number, since: ReadonlyArray<number>, ends: ReadonlyArray<number>): void {
    const before = this.table.get(nodeId, filter)
    if (before?.kinds === kinds || (before === undefined && kinds === 0)) return
    const wasStored = ((before?.kinds ?? 0) & storedKind) !== 0
    const isStored = (kinds & storedKind) !== 0
    const from = isStored && !wasStored ? ends : (before?.since ?? since)
    this.table.set(nodeId, filter, kinds === 0 ? undefined : { kinds, since: from })
    if (isStored !== wasStored) this.store.setFilter(nodeId, filter, isStored ? from : undefined)
    this.space.routes.changed(filterOfGroup(filter) ?? filter)
    // Of two clients that took it at the same time, that of the lower node keeps it.
    if (kinds !== 0 && nodeId < this.nodeId && filter.startsWith(exclusivePrefix)) {
      this.onExclusiveLost(filter.slice(exclusivePrefix.length))
    }
  }

  private route(topic: string): PeerRoute | undefined {
    const matches = (this.table.match(topic) ?? []).flatMap(({ nodeId, since, storedSince }) => {
      const node = this.peers.node(nodeId)
      return node === undefined ? [] : [{ peer: this.spaceOf(node), since, storedSince }]
    })
    const groups = this.table.groups(topic).map(({ key, interestByNode }) => {
      const nodes = [...interestByNode].flatMap(([nodeId, { kinds, since }]) => {
        const node = this.peers.node(nodeId)
        const storedSince = (kinds & storedKind) === 0 ? undefined : since
        return node === undefined ? [] : [{ peer: this.spaceOf(node), members: membersOf(kinds), since, storedSince }]
      })
      const turns = this.turnsByGroup.get(interestByNode) ?? { next: 0 }
      this.turnsByGroup.set(interestByNode, turns)
      return new GroupMatch(key, nodes, Math.random, turns, this.nodeId, this.space)
    })
    return matches.length + groups.length === 0 ? undefined : new PeerRoute(matches, groups, this.nodeId)
  }

  private spaceOf(node: PeerNode): PeerSpace {
    const { tenant, log } = this.space
    let space = this.spaces.get(node)
    if (space === undefined) {
      const position = this.store.position(node.nodeId) ?? log.ends()
      this.store.setPosition(node.nodeId, position)
      space = new PeerSpace(node, this.place, log, position)
      this.spaces.set(node, space)
      node.spaces.set(tenant, space)
      if (node.takesStored) space.attach()
    }
    return space
  }
}

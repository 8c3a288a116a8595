/**
 * The shared subscriptions of a tenant in one shard group. A message belongs to its subscription: if the members here cannot take it, it
 * goes to those of another shard group. See docs/architecture/cluster-messages.md.
 *
 * Invariants
 * - A subscription that is durable in one shard group is durable in all that have members.
 * - A durable group outlives its last member here until it has transferred its backlog, unless it has no member anywhere.
 * - A message that is dropped is counted in `sharedDropped`.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { ChosenRoutes } from "../routing/core/ChosenRoutes.js"
import { groupKey } from "../routing/core/GroupNodes.js"
import type { Holder } from "../subscribers/GroupSnapshot.js"
import { emptyRoute, type RouteTable } from "../routing/core/RouteTable.js"
import type { Route } from "../routing/core/Route.js"
import type { Message } from "../messages/Message.js"
import type { Acknowledger } from "../routing/Publish.js"
import { DurableGroups, type GroupSurroundings } from "./DurableGroups.js"
import { SharedGroup, type SharedStrategy } from "../subscribers/SharedGroup.js"
import type { SpaceCounters } from "../limits/SpaceCounters.js"
import type { SpacePeers } from "../SpacePeers.js"
import type { Subscriber, Subscription } from "../subscribers/Subscriber.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { GroupOverflow, type OverflowOwner } from "./GroupOverflow.js"
import type { Need, RemoteMembers } from "../subscribers/RemoteMembers.js"
import { chosenSubscriptions, isTransfer, nameOfKey, type SubscriptionName, transferOf } from "../routing/Transfer.js"

interface Space extends GroupSurroundings {
  readonly routes: RouteTable
  readonly time: Time
  readonly counters: SpaceCounters
  readonly peers: SpacePeers | undefined
  readonly sharedStrategy: SharedStrategy
  receive(message: Message, acknowledger?: Acknowledger): number
}

interface Waiting {
  readonly subscription: SubscriptionName
  readonly message: Message
}

const retryMs = 100
/** Messages that are in no log wait up to this size for a link to another member. */
const waitingBytesMax = 64 * 1024 * 1024
const waitingOverheadBytes = 400
const anyMember: Need = { isStored: false, wantsRoom: false }

export class SharedSubscriptions implements OverflowOwner {
  readonly durable: DurableGroups
  /** The shard group is about to move or stop, so a backlog that can stay with it is no longer transferred. */
  isDeparting = false
  transferCount = 0
  private readonly chosenRoutes = new ChosenRoutes()
  private readonly withoutMembers = new Set<SharedGroup>()
  private waiting = new Fifo<Waiting>()
  private waitingBytes = 0
  private readonly dropIfFailed: Acknowledger = { acknowledged: (_, error) => void (error === undefined || this.drop()) }

  constructor(
    readonly space: Space,
    private readonly random: () => number
  ) {
    this.durable = new DurableGroups(space)
  }

  get remote(): RemoteMembers | undefined {
    return this.space.peers?.sharedMembers
  }

  /** Whether no message is on its way to another shard group's members. */
  get isSettled(): boolean {
    return this.transferCount + this.waiting.length === 0
  }

  /** Returns whether the subscriber was a member. */
  join(subscriber: Subscriber, name: string, subscription: Subscription): boolean {
    const { routes } = this.space
    const group = routes.group(subscription.filter, name) ?? this.create({ name, filter: subscription.filter })
    const wasMember = group.join(subscriber, subscription)
    if (!wasMember) routes.memberCountChanged(1, name + subscription.filter)
    this.withoutMembers.delete(group)
    group.durable ||= this.isStoredElsewhere(group)
    routes.watcher?.grouped(group)
    this.durable.feed(group)
    return wasMember
  }

  leave(subscriber: Subscriber, filter: string, name: string): boolean {
    const { routes } = this.space
    const group = routes.group(filter, name)
    if (group?.leave(subscriber) !== true) return false
    routes.memberCountChanged(-1, name + filter)
    routes.watcher?.grouped(group)
    if (group.size > 0) this.durable.feed(group)
    else {
      this.withoutMembers.add(group)
      this.review(group)
    }
    group.pump()
    return true
  }

  review(group: SharedGroup): void {
    if (!this.withoutMembers.has(group)) return
    const { remote } = this
    const { counters, routes } = this.space
    if (group.feed !== undefined && !group.isDrained && remote?.mayExist(groupKey(group)) === true) return
    counters.sharedDropped += group.waitingCount
    this.withoutMembers.delete(group)
    routes.removeGroup(group)
    this.durable.remove(group)
  }

  /** To be called when all sessions are restored. The groups that were passing their backlog on continue with that. */
  restore(isBegun: (holder: Holder) => boolean): void {
    const { groupStore, routes } = this.space
    for (const subscription of this.remote === undefined ? [] : groupStore.storedNames()) {
      const group = routes.group(subscription.filter, subscription.name) ?? this.createWithoutMembers(subscription)
      group.durable = true
      routes.watcher?.grouped(group)
    }
    this.durable.restore(isBegun)
  }

  /**
   * The group of a message that a moved session has in flight, although the session may have unsubscribed. A message that is in no log
   * needs only a group that passes it on.
   */
  groupOfCarried(subscription: SubscriptionName, isLogged: boolean): SharedGroup {
    const known = this.space.routes.group(subscription.filter, subscription.name)
    if (known !== undefined) return known
    const unlisted = this.make(subscription)
    return isLogged && this.space.groupStore.stored(unlisted) !== undefined ? this.createWithoutMembers(subscription) : unlisted
  }

  /** The members of the subscription in other shard groups have changed. */
  changed(key: string): void {
    const { filter, name } = nameOfKey(key)
    const group = this.space.routes.group(filter, name)
    if (group !== undefined) this.follow(group)
  }

  /** Called every few seconds, because an outage or a new level changes the other groups without naming a subscription. */
  maintain(): void {
    for (const group of this.remote === undefined ? this.withoutMembers : this.durable.values()) this.follow(group)
  }

  private follow(group: SharedGroup): void {
    if (!this.durable.isRestored) return
    if (!group.durable && this.isStoredElsewhere(group)) {
      group.durable = true
      this.space.routes.watcher?.grouped(group)
      this.durable.feed(group)
    }
    this.review(group)
    group.pump()
  }

  backlogChanged(group: SharedGroup): void {
    this.space.routes.watcher?.grouped(group)
  }

  /** Gives a message that is in no log to a member. */
  dispatch(group: SharedGroup, message: Message): boolean {
    if (!group.dispatch(message, isTransfer(message))) return this.passOn(group, message)
    this.space.counters.deliveries++
    return true
  }

  /**
   * The route of a message for which another shard group has made the choices. `received` is `route` without shared subscriptions.
   * `mayBeRepeated`: a member without a stored session may have had the message, for example before a crash of this group.
   */
  routeOf(message: Message, route: Route, received: Route, mayBeRepeated: boolean): Route {
    const ownId = this.space.peers?.nodeId
    // A transfer can still arrive after the last other group has left the cluster.
    const isLiveTransfer = isTransfer(message) && this.remote === undefined
    let { groups } = route
    for (const subscription of chosenSubscriptions(message.shared ?? {})) {
      const { filter, groupId, name } = subscription
      if (groupId !== ownId) continue
      const own = groups.find((group) => group.name === name && group.filter === filter)
      if (mayBeRepeated && message.qos === 2 && !(own?.durable ?? this.isStoredElsewhere(subscription))) {
        // [MQTT-4.8.2-5]
        groups = groups.filter((group) => group !== own)
        this.drop()
        continue
      }
      if (!isLiveTransfer && own !== undefined) continue
      // The last member here has left while the message was on its way.
      if (isLiveTransfer || message.qos === 0 || !this.isStoredElsewhere(subscription)) this.passOn(subscription, message)
      else groups = [...groups, this.createWithoutMembers(subscription)]
    }
    if (!isTransfer(message)) return groups.length === 0 ? received : this.chosenRoutes.of(message, received, groups, ownId)
    const chosen = isLiveTransfer ? [] : groups.filter((group) => message.shared?.[groupKey(group)] === ownId)
    return { ...emptyRoute, isReceived: true, groups: chosen }
  }

  /** The shard group that was chosen for the message has ended without it. */
  takeBack(message: Message, lostGroupId: number): void {
    for (const subscription of message.shared === undefined ? [] : chosenSubscriptions(message.shared))
      if (subscription.groupId === lostGroupId) this.passOn(subscription, message)
  }

  /** Finds a member for a message that is in no log. Returns false if the message is dropped. */
  passOn(subscription: SubscriptionName, message: Message): boolean {
    const outcome = this.place(subscription, message)
    if (outcome !== "waits") return outcome === "placed" || this.drop()
    const kept = message.compact()
    if (this.waitingBytes >= waitingBytesMax) return this.drop()
    this.waitingBytes += kept.sizeBytes + waitingOverheadBytes
    this.waiting.push({ subscription, message: kept })
    if (this.waiting.length === 1) this.space.time.after(retryMs, () => this.retry())
    return true
  }

  /** Transfers a message from the queue of a busy member, or else gives it back. */
  shed(group: SharedGroup, message: Message, need: Need): void {
    if (!this.transfer(groupKey(group), message, need)) this.passOn(group, message)
  }

  stop(): void {
    this.isDeparting = true
    this.space.counters.sharedDropped += this.waiting.length
    this.waiting.clear()
  }

  private place(subscription: SubscriptionName, message: Message): "placed" | "waits" | "unwanted" {
    const { remote, space } = this
    const own = space.routes.group(subscription.filter, subscription.name)
    if (own?.dispatch(message, true) === true) return "placed"
    if (remote === undefined || message.qos === 0) return "unwanted"
    const key = groupKey(subscription)
    const isLogged = own === undefined ? this.isStoredElsewhere(subscription) : own.feed !== undefined && own.qos > 0
    if (isLogged) {
      space.receive(transferOf(message, key, remote.groupId), this.dropIfFailed)
      return "placed"
    }
    if (!remote.fits(message)) return "unwanted"
    if (this.transfer(key, message, anyMember)) return "placed"
    return remote.isConnected(key) || space.peers?.mayBeBehind === true ? "waits" : "unwanted"
  }

  private transfer(key: string, message: Message, need: Need): boolean {
    const { remote } = this
    if (remote?.fits(message) !== true || !remote.canTransfer(key, need)) return false
    this.transferCount++
    return remote.transfer(key, message, need, (error) => {
      this.transferCount--
      if (error !== undefined) this.drop()
    })
  }

  private retry(): void {
    const { waiting } = this
    this.waiting = new Fifo()
    this.waitingBytes = 0
    for (const { message, subscription } of waiting.values()) this.passOn(subscription, message)
  }

  drop(): false {
    this.space.counters.sharedDropped++
    return false
  }

  private isStoredElsewhere(subscription: SubscriptionName): boolean {
    return this.durable.isRestored && this.remote?.isStored(groupKey(subscription)) === true
  }

  private make({ filter, name }: SubscriptionName): SharedGroup {
    const { groupStore, log, sharedStrategy } = this.space
    const group = new SharedGroup(name, filter, sharedStrategy, this.random, log, groupStore)
    group.overflow = new GroupOverflow(group, this)
    return group
  }

  private create(subscription: SubscriptionName): SharedGroup {
    const group = this.make(subscription)
    this.durable.add(group)
    this.space.routes.addGroup(group)
    return group
  }

  private createWithoutMembers(subscription: SubscriptionName): SharedGroup {
    const group = this.create(subscription)
    group.durable = true
    this.withoutMembers.add(group)
    this.durable.feed(group)
    return group
  }
}

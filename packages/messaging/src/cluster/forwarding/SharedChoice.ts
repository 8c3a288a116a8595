/**
 * Chooses the shard group that gets a message of a shared subscription. Each group has as many turns as it has connected members.
 * The turns of a group whose members are busy go to the groups with idle members. If no member is connected anywhere, a durable group stores the message.
 */
import { topicHash } from "../../topics/core/topicHash.js"
import type { Message } from "../../messages/Message.js"
import { wasReached } from "../../messages/spellings.js"
import { nameOfKey } from "../../routing/Transfer.js"
import type { SharedGroup, SharedStrategy } from "../../subscribers/SharedGroup.js"
import type { Forwarder } from "./Forwarder.js"

/** The members in one other shard group. */
export interface GroupMembersElsewhere {
  readonly forwarder: Forwarder
  readonly connectedCount: number
  readonly isBusy?: boolean
  /** See `ToldGroup`. */
  readonly waitMs?: number | undefined
  readonly isStored: boolean
}

/** Shared by all topics of one subscription. */
export interface Turns {
  next: number
}

export const ownMembers = -1

class Weights {
  readonly total: number

  constructor(readonly each: ReadonlyArray<number>) {
    this.total = each.reduce((sum, weight) => sum + weight, 0)
  }
}

export class SharedChoice {
  /** By rising group id, so that a hash leads to the same group wherever a message is published. */
  readonly remote: ReadonlyArray<GroupMembersElsewhere>
  /** How many of `remote` come before this group. */
  private readonly ownRank: number
  private readonly connected: Weights
  private readonly near: Weights
  private readonly ready: Weights
  private readonly stored: Weights
  private readonly storedOnline: Weights

  constructor(
    /** As `groupKey`. */
    readonly key: string,
    remote: ReadonlyArray<GroupMembersElsewhere>,
    private readonly turns: Turns,
    ownGroupId: number,
    private readonly space: { readonly sharedStrategy: SharedStrategy }
  ) {
    this.remote = [...remote].sort((left, right) => left.forwarder.group.groupId - right.forwarder.group.groupId)
    this.ownRank = remote.filter(({ forwarder }) => forwarder.group.groupId < ownGroupId).length
    this.connected = new Weights(this.remote.map(({ connectedCount }) => connectedCount))
    this.near = new Weights(this.remote.map(({ connectedCount, forwarder }) => (forwarder.group.isNear ? connectedCount : 0)))
    this.ready = new Weights(this.remote.map(({ connectedCount, isBusy }) => (isBusy ? 0 : connectedCount)))
    this.storedOnline = new Weights(
      this.remote.map(({ forwarder, isStored }) => (isStored && !forwarder.group.isOffline ? 1 : 0))
    )
    this.stored = new Weights(this.remote.map(({ isStored }) => (isStored ? 1 : 0)))
  }

  /** Equal for two objects that make the same choices. */
  get signature(): string {
    const members = this.remote.map(({ forwarder, isStored }, at) =>
      [
        forwarder.group.groupId,
        this.connected.each[at],
        this.near.each[at],
        this.ready.each[at],
        this.storedOnline.each[at],
        isStored
      ].join()
    )
    return `${members.join(" ")} ${this.key}`
  }

  /** Returns an index of `remote`, or `ownMembers`. */
  choose(message: Message, own: SharedGroup | undefined): number {
    // No member will get this copy, so it must not use up a turn.
    if (message.earlierTopics !== undefined && wasReached(message, nameOfKey(this.key).filter)) return ownMembers
    const strategy = this.space.sharedStrategy
    let ownWeight = own === undefined ? 0 : own.onlineCount
    let weights = strategy === "local" && ownWeight + this.near.total > 0 ? this.near : this.connected
    if (ownWeight + weights.total === 0) {
      ownWeight = own?.durable === true && own.size > 0 ? 1 : 0
      weights = ownWeight + this.storedOnline.total > 0 ? this.storedOnline : this.stored
    }
    const isOwnBusy = own?.isBusy === true
    if (weights.total === 0 && !isOwnBusy) return ownMembers
    const turn = this.turnOf(message, strategy)
    const chosen = strategy === "sticky" && ownWeight > 0 ? ownMembers : this.at(turn, ownWeight, weights)
    if (!(chosen === ownMembers ? isOwnBusy : this.remote[chosen].isBusy)) return chosen
    const readyWeight = own === undefined || isOwnBusy ? 0 : own.onlineCount
    if (readyWeight + this.ready.total === 0) return chosen
    return this.at(Math.floor(turn / (ownWeight + weights.total || 1)), readyWeight, this.ready)
  }

  private at(anyTurn: number, ownWeight: number, weights: Weights): number {
    let turn = anyTurn % (ownWeight + weights.total)
    for (let at = 0; at < weights.each.length; at++) {
      if (at === this.ownRank) turn -= ownWeight
      if (turn < 0) break
      turn -= weights.each[at] as number
      if (turn < 0) return at
    }
    return ownMembers
  }

  private turnOf(message: Message, strategy: SharedStrategy): number {
    switch (strategy) {
      case "round-robin":
      case "local":
        return (this.turns.next = (this.turns.next + 1) & 0x3fffffff)
      case "random":
        return Math.floor(Math.random() * 0x40000000)
      case "sticky":
        return 0
      case "hash-client":
        return topicHash(message.publisher)
      case "hash-topic":
        return topicHash(message.topic)
    }
  }
}

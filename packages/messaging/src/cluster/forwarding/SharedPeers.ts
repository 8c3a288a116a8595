/**
 * Finds the members of a tenant's shared subscriptions in the routes of the other shard groups, and transfers messages to them.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import { liveKind, membersOf, storedKind, waitMsOf } from "../core/OwnRoutes.js"
import { type Interest, kindsOf, type PeerTable, type SharedInterest } from "../core/PeerTable.js"
import { emptyRoute } from "../../routing/core/RouteTable.js"
import type { Message } from "../../messages/Message.js"
import { PendingPublish } from "../../routing/Publish.js"
import type { Need, RemoteMembers } from "../../subscribers/RemoteMembers.js"
import { transferOf } from "../../routing/Transfer.js"
import { type Forwarder, messageBytesMax } from "./Forwarder.js"
import type { GroupMembersElsewhere } from "./SharedChoice.js"

export interface SharedPeersParts {
  readonly groupId: number
  readonly forwarders: ReadonlyMap<number, Forwarder>
  readonly tables: ReadonlyArray<PeerTable>
  /** Whether the routes of some group are unknown. */
  isUncertain(): boolean
}

/** One entry for each other group that has members. A group can have several reports, of which the newest counts. */
export const membersElsewhere = (
  subscriptions: ReadonlyArray<SharedInterest>,
  forwarders: ReadonlyMap<number, Forwarder>
): ReadonlyArray<GroupMembersElsewhere> => {
  const newestByGroup = new Map<number, Interest>()
  for (const interest of subscriptions.flatMap(({ interests }) => interests)) {
    const { groupId, sequence } = interest.source
    const isNewest = sequence >= (newestByGroup.get(groupId)?.source.sequence ?? 0)
    if (isNewest && kindsOf(interest) !== 0) newestByGroup.set(groupId, interest)
  }
  return [...newestByGroup].flatMap(([groupId, interest]) => {
    const [forwarder, kinds] = [forwarders.get(groupId), kindsOf(interest)]
    const connectedCount = interest.source.hasRestarted ? 0 : membersOf(kinds)
    const isBusy = connectedCount > 0 && (kinds & liveKind) === 0
    const [isStored, waitMs] = [(kinds & storedKind) !== 0, isBusy ? waitMsOf(kinds) : undefined]
    return forwarder === undefined ? [] : { forwarder, connectedCount, isBusy, isStored, waitMs }
  })
}

/** Higher is better, and 0 means that the group cannot take the message. */
const rankOf = (
  { connectedCount, forwarder: { group }, isBusy, isStored, waitMs }: GroupMembersElsewhere,
  need: Need
): number => {
  const isReachable = need.isStored ? isStored && group.isAwaited : connectedCount > 0 && group.hasLiveSubscribers
  if (!isReachable || !group.hasRoom) return 0
  if (connectedCount > 0 && !isBusy) return 3
  if (need.wantsRoom) return waitMs !== undefined && waitMs < (need.waitedMs ?? 0) ? 2 : 0
  return connectedCount > 0 ? 2 : 1
}

/** Subscriptions whose members are remembered. */
const knownMax = 10_000

const noMembers: ReadonlyArray<GroupMembersElsewhere> = []

export class SharedPeers implements RemoteMembers {
  private readonly membersByKey = new Map<string, ReadonlyArray<GroupMembersElsewhere>>()
  private turn = 0

  constructor(private readonly parts: SharedPeersParts) {}

  get groupId(): number {
    return this.parts.groupId
  }

  /** The routes of the subscription have changed; without a key, those of any. */
  changed(key?: string): void {
    if (key === undefined) this.membersByKey.clear()
    else this.membersByKey.delete(key)
  }

  mayExist(key: string): boolean {
    return this.membersOf(key).length > 0 || this.parts.isUncertain()
  }

  isConnected(key: string): boolean {
    return this.membersOf(key).some(({ connectedCount }) => connectedCount > 0)
  }

  isStored(key: string): boolean {
    return this.membersOf(key).some(({ isStored }) => isStored)
  }

  canTransfer(key: string, need: Need): boolean {
    return this.membersOf(key).some((members) => rankOf(members, need) > 0)
  }

  shortestWaitMs(key: string, need: Need): number {
    const receivers = this.membersOf(key).filter((members) => rankOf(members, need) > 0)
    return Math.min(...receivers.map(({ waitMs = 0 }) => waitMs))
  }

  fits(message: Message): boolean {
    return message.sizeBytes <= messageBytesMax
  }

  transfer(key: string, message: Message, need: Need, done: (error: StorageError | undefined) => void, origin?: string): boolean {
    const forwarder = this.choose(key, need)
    if (forwarder === undefined) return false
    const transfer = transferOf(message, key, forwarder.group.groupId, origin)
    const publish = new PendingPublish(transfer, emptyRoute, 1, { acknowledged: (_, error) => done(error) }, 0)
    publish.waiting = 1
    if (origin !== undefined) forwarder.appendCopy(publish)
    else if (need.isStored) forwarder.sendStored(publish)
    else forwarder.send(transfer, publish)
    publish.done(undefined)
    return true
  }

  /** The groups of the best rank take turns, by their number of connected members. */
  private choose(key: string, need: Need): Forwarder | undefined {
    const all = this.membersOf(key)
    const bestRank = all.reduce((best, members) => Math.max(best, rankOf(members, need)), 1)
    const best = all.filter((members) => rankOf(members, need) === bestRank)
    const weightOf = ({ connectedCount }: GroupMembersElsewhere) => Math.max(1, connectedCount)
    this.turn = (this.turn + 1) & 0x3fffffff
    let left = this.turn % best.reduce((sum, members) => sum + weightOf(members), 0)
    return best.find((members) => (left -= weightOf(members)) < 0)?.forwarder
  }

  private membersOf(key: string): ReadonlyArray<GroupMembersElsewhere> {
    const known = this.membersByKey.get(key)
    if (known !== undefined) return known
    const { forwarders, tables } = this.parts
    // No change of routes would remove the entry of a subscription that has ended, so the absence of members is not cached.
    if (!tables.some((table) => table.shared(key) !== undefined)) return noMembers
    const members = membersElsewhere(
      tables.flatMap((table) => table.shared(key) ?? []),
      forwarders
    )
    if (members.length === 0) return noMembers
    if (this.membersByKey.size >= knownMax) this.membersByKey.clear()
    this.membersByKey.set(key, members)
    return members
  }
}

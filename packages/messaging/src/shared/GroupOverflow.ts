/**
 * Passes the backlog of one shared subscription to its members in other shard groups, if the members in this one have left or are stalled.
 *
 * Invariants
 * - A logged message stays outstanding here until another log has it.
 * - At QoS 2 the hand-out is durable before the transfer's record is appended. A restart looks for that record, so it transfers once.
 */
import { groupKey } from "../routing/core/GroupNodes.js"
import type { GroupPlace, Holder } from "../subscribers/GroupSnapshot.js"
import type { MessageLog } from "../log/MessageLog.js"
import type { Message } from "../messages/Message.js"
import type { Overflow, SharedGroup } from "../subscribers/SharedGroup.js"
import type { LogEntry, Subscriber } from "../subscribers/Subscriber.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { Need, RemoteMembers } from "../subscribers/RemoteMembers.js"
import { transferOriginOf } from "../routing/Transfer.js"

/** Members are stalled if none of them has had capacity between two checks, and messages have waited. */
const checkMs = 100
/** A check passes on no more than this from the members' queues, so the receivers can report a stall before their own queues overflow. */
const shedPerCheckMax = 500
/**
 * Stalled members pass on this many messages between two checks at first. The quota doubles while the receivers keep up, and halves while
 * they do not. Without it, slow members would send the whole backlog to each other after every acknowledgement.
 */
const quotaMin = 16
const transfersMax = 256
const retryMs = 1000
const scanBytesMax = 256 * 1024
/** No MQTT client can have this id [MQTT-1.5.4-2]. The `handOut` of such a holder is the end of the log at that time. */
const transferClientId = "\0transfer"

const needs = {
  liveBacklog: { isStored: false, wantsRoom: true },
  loggedBacklog: { isStored: true, wantsRoom: true },
  withoutMembers: { isStored: true, wantsRoom: false }
} satisfies Record<string, Need>

export const isTransferHolder = (holder: Holder | undefined): boolean => holder?.clientId === transferClientId

export interface OverflowOwner {
  /** Undefined unless all nodes of a cluster know transfers. */
  readonly remote: RemoteMembers | undefined
  readonly isDeparting: boolean
  readonly space: { readonly log: MessageLog; readonly time: Time }
  /** The messages that are being transferred, for all subscriptions. */
  transferCount: number
  passOn(group: SharedGroup, message: Message): boolean
  shed(group: SharedGroup, message: Message): void
  /** Counts a message that no member gets. */
  drop(): void
  stallChanged(group: SharedGroup): void
  /** Removes a group that has no members, if it has nothing to pass on. */
  review(group: SharedGroup): void
}

export class GroupOverflow implements Overflow {
  readonly key: string
  isStalled = false
  isShedding = false
  isResolving = false
  /** The members that were given messages beyond their capacity. */
  private backlogged: Set<Subscriber> | undefined
  /** The places of logged messages that are too large for a link, and wait for a member here. */
  private readonly oversized: Array<Pick<LogEntry, "source" | "offset">> = []
  private quota = quotaMin
  /** The messages that were passed on since the last check. */
  private passedCount = 0
  private transferCount = 0
  private isCheckDue = false
  private hadCapacity = false

  constructor(
    private readonly group: SharedGroup,
    private readonly owner: OverflowOwner
  ) {
    this.key = groupKey(group)
  }

  get capacity(): number {
    const { group, owner } = this
    if (group.online && (!this.isStalled || this.passedCount >= this.quota)) return 0
    const { remote } = owner
    if (remote === undefined || owner.isDeparting) return 0
    return remote.canTransfer(this.key, this.need) ? transfersMax - this.transferCount : 0
  }

  get waitingCount(): number {
    return this.oversized.length
  }

  private get need(): Need {
    return this.group.size === 0 ? needs.withoutMembers : needs.loggedBacklog
  }

  passOn(message: Message): boolean {
    if (!this.isShedding) return this.owner.passOn(this.group, message)
    this.owner.shed(this.group, message)
    return true
  }

  rescue(message: Message, isOutcomeUnknown: boolean): void {
    // [MQTT-4.8.2-5]
    if (message.qos === 2 && isOutcomeUnknown) this.owner.drop()
    else this.owner.passOn(this.group, message)
  }

  transfer(entry: LogEntry): void {
    const { group, owner } = this
    const { source, offset } = entry
    const message = entry.message.compact()
    if (owner.remote?.fits(message) !== true) return void this.oversized.push({ source, offset })
    const send = (origin?: string): void => {
      const isSent = owner.remote?.transfer(
        this.key,
        message,
        this.need,
        (error) => done(error === undefined, error?.isOutcomeUnknown),
        origin
      )
      if (isSent !== true) done(false)
    }
    const done = (isStored: boolean, isOutcomeUnknown = false): void => {
      this.transferCount--
      owner.transferCount--
      if (isStored) group.settle(source, offset)
      // If the record of a QoS 2 message may have been stored, the next activation decides.
      else if (message.qos < 2 || !isOutcomeUnknown) owner.space.time.after(retryMs, () => group.release(source, offset))
    }
    if (group.online) this.passedCount++
    this.transferCount++
    owner.transferCount++
    if (message.qos < 2) return send()
    const holder = { clientId: transferClientId, incarnation: 0, handOut: owner.space.log.dispatched(source) }
    group.begin(source, offset, holder, () => send(transferOriginOf(this.key, entry)))
  }

  /** Finds out which of these hand-outs from before a restart have been transferred. The group gives out nothing meanwhile. */
  resolve(places: ReadonlyArray<GroupPlace>): void {
    const { group, owner } = this
    const { log } = owner.space
    const { source } = places[0]
    const placesByOrigin = new Map(
      places.filter((place) => place.source === source).map((place) => [transferOriginOf(this.key, place), place])
    )
    const scan = (from: number, until: number): void => {
      if (from < until && placesByOrigin.size > 0) {
        return log.read(
          source,
          from,
          scanBytesMax,
          () => true,
          (entries, nextOffset) => {
            for (const { message } of entries) {
              const place = placesByOrigin.get(message.origin ?? "")
              if (place !== undefined && placesByOrigin.delete(message.origin ?? "")) group.settle(source, place.offset)
            }
            scan(Math.max(from + 1, nextOffset), until)
          },
          false
        )
      }
      for (const { offset } of placesByOrigin.values()) group.takeBack(source, offset)
      const others = places.filter((place) => place.source !== source)
      if (others.length > 0) return this.resolve(others)
      this.isResolving = false
      group.pump()
    }
    this.isResolving = true
    const first = [...placesByOrigin.values()].reduce((lowest, { holder }) => Math.min(lowest, holder?.handOut ?? 0), Infinity)
    scan(Math.max(first, log.start(source)), log.ends()[source])
  }

  overfilled(member: Subscriber): void {
    this.backlogged = (this.backlogged ?? new Set()).add(member)
    this.look()
  }

  left(member: Subscriber): void {
    this.backlogged?.delete(member)
  }

  look(): void {
    const { group, owner } = this
    const isSteady = !this.isStalled && !this.isCheckDue && this.backlogged === undefined && this.oversized.length === 0
    if (isSteady && group.size > 0 && !group.hasLoggedBacklog) return
    if (group.memberCapacity > 0) this.keptUp()
    else if (group.size === 0) {
      if (group.isDrained) this.checkLater()
    } else if (group.online && (this.backlogged !== undefined || group.hasLoggedBacklog)) {
      const hasOtherMembers = group.onlineCount > 1 || owner.remote?.isConnected(this.key) === true
      if (hasOtherMembers) this.checkLater()
    }
  }

  private keptUp(): void {
    // The member that has capacity need not be one of those for which messages wait.
    if (this.backlogged !== undefined) this.checkLater()
    this.hadCapacity = true
    this.quota = quotaMin
    this.passedCount = 0
    this.setStalled(false)
    // The group looks again when it has read the message, so only one is in memory at a time.
    const place = this.group.capacity > 0 ? this.oversized.shift() : undefined
    if (place !== undefined) this.group.release(place.source, place.offset)
  }

  private setStalled(isStalled: boolean): void {
    if (isStalled === this.isStalled) return
    this.isStalled = isStalled
    this.owner.stallChanged(this.group)
  }

  private checkLater(): void {
    if (this.isCheckDue) return
    this.isCheckDue = true
    this.hadCapacity = false
    this.owner.space.time.after(checkMs, () => {
      this.isCheckDue = false
      this.check()
    })
  }

  private check(): void {
    const { group, owner } = this
    if (owner.isDeparting) return
    if (group.size === 0) return owner.review(group)
    if (this.hadCapacity || group.memberCapacity > 0) {
      this.passToIdleMembers()
      return this.look()
    }
    if (owner.remote === undefined) return this.look()
    this.setStalled(true)
    const hasReceiver = owner.remote?.canTransfer(this.key, needs.liveBacklog) === true
    this.quota = hasReceiver ? Math.max(this.quota, 2 * this.passedCount) : Math.max(quotaMin, Math.floor(this.quota / 2))
    this.passedCount = 0
    if (hasReceiver) this.shedQueues()
    if (this.backlogged !== undefined || group.hasLoggedBacklog) group.pump()
  }

  /** Takes messages from the queues of full members for as long as another member in this shard group has capacity. */
  private passToIdleMembers(): void {
    const { backlogged, group } = this
    for (const member of backlogged ?? []) {
      let hasWaiting = member.capacity === 0
      while (hasWaiting && group.memberCapacity > 0)
        hasWaiting = (member.returnWaiting?.(group, Math.min(group.memberCapacity, shedPerCheckMax)) ?? 0) > 0
      if (!hasWaiting) backlogged?.delete(member)
    }
    if (backlogged?.size === 0) this.backlogged = undefined
  }

  private shedQueues(): void {
    const { backlogged, group } = this
    const countMax = Math.min(this.quota, shedPerCheckMax)
    let left = countMax
    this.isShedding = true
    for (const member of backlogged ?? []) {
      left -= member.returnWaiting?.(group, left) ?? 0
      if (left === 0) break
      backlogged?.delete(member)
    }
    this.isShedding = false
    this.passedCount += countMax - left
    if (backlogged?.size === 0) this.backlogged = undefined
  }
}

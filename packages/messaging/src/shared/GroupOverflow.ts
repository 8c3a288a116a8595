/**
 * Passes the backlog of one shared subscription to its members in other shard groups, if the members in this one have left or those
 * would serve it sooner. Idle members get any message, and busy members get the messages that are older than their own.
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
import { ageMarginMs, MemberBacklogs, passedToBusyMax, shedPerCheckMax } from "./MemberBacklogs.js"
import { Pace } from "./Pace.js"

/** Members are busy if none of them has had capacity between two checks, and messages have waited. */
const checkMs = 100
/**
 * Busy members pass on this many messages between two checks at first. The quota doubles while the receivers keep up, and halves while
 * they do not. Without it, slow members would send the whole backlog to each other after every acknowledgement.
 */
const quotaMin = 2
/** A changed wait is reported if it differs by this time and by this share. */
const waitChangeMin = { ms: 200, share: 1 / 16 }
const transfersMax = 256
const retryMs = 1000
const scanBytesMax = 256 * 1024
/** No MQTT client can have this id [MQTT-1.5.4-2]. The `handOut` of such a holder is the end of the log at that time. */
const transferClientId = "\0transfer"

const needs = {
  idleMembers: { isStored: true, wantsRoom: true },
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
  shed(group: SharedGroup, message: Message, need: Need): void
  /** Counts a message that no member gets. */
  drop(): void
  backlogChanged(group: SharedGroup): void
  /** Removes a group that has no members, if it has nothing to pass on. */
  review(group: SharedGroup): void
}

/** What may be transferred until the next check. */
interface Passing {
  readonly need: Need
  /** Only messages that were published before this. */
  readonly beforeMs: number
  readonly countMax: number
}

export class GroupOverflow implements Overflow {
  readonly key: string
  isBusy = false
  waitMs: number | undefined
  isResolving = false
  private backlogs: MemberBacklogs | undefined
  /** Defined from the first check at which the members had no capacity. */
  private pace: Pace | undefined
  private passing: Passing | undefined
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
    if (!this.mayTransfer) return 0
    const { group, owner, passing } = this
    const isDue = passing !== undefined && this.passedCount < passing.countMax && group.oldestLoggedAtMs < passing.beforeMs
    const { remote } = owner
    if ((group.online && !isDue) || remote === undefined || owner.isDeparting) return 0
    const need = isDue || group.size === 0 ? this.need : needs.idleMembers
    return remote.canTransfer(this.key, need) ? transfersMax - this.transferCount : 0
  }

  get mayTransfer(): boolean {
    return this.passing !== undefined || !this.group.online
  }

  get isShedding(): boolean {
    return this.backlogs?.redirect !== undefined
  }

  get waitingCount(): number {
    return this.oversized.length
  }

  private get need(): Need {
    return this.group.size === 0 ? needs.withoutMembers : (this.passing?.need ?? needs.idleMembers)
  }

  passOn(message: Message): boolean {
    const redirect = this.backlogs?.redirect
    if (redirect === undefined) return this.owner.passOn(this.group, message)
    redirect(message)
    return true
  }

  rescue(message: Message, isOutcomeUnknown: boolean): void {
    // [MQTT-4.8.2-5]
    if (message.qos === 2 && isOutcomeUnknown) this.owner.drop()
    else this.owner.passOn(this.group, message)
  }

  transfer(entry: LogEntry): void {
    const { group, need, owner } = this
    const { source, offset } = entry
    const message = entry.message.compact()
    if (owner.remote?.fits(message) !== true) return void this.oversized.push({ source, offset })
    const send = (origin?: string): void => {
      const isSent = owner.remote?.transfer(
        this.key,
        message,
        need,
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
    if (this.passing !== undefined) this.passedCount++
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
    this.backlogs ??= new MemberBacklogs(this.group)
    this.backlogs.add(member, this.owner.space.time)
    this.look()
  }

  progressed(member: Subscriber): void {
    if (this.pace !== undefined) this.pace.hasProgressed = true
    this.backlogs?.progressed(member)
  }

  left(member: Subscriber): void {
    this.backlogs?.delete(member)
  }

  look(): void {
    const { group, owner } = this
    const isSteady = this.pace === undefined && !this.isCheckDue && this.backlogs === undefined && this.oversized.length === 0
    if (isSteady && group.size > 0 && !group.hasLoggedBacklog) return
    if (group.memberCapacity > 0) this.keptUp()
    else if (group.size === 0) {
      if (group.isDrained) this.checkLater()
    } else if (!this.isCheckDue && (this.backlogs !== undefined || group.hasLoggedBacklog || (this.isBusy && group.online))) {
      const hasOtherMembers = group.onlineCount > 1 || owner.remote?.isConnected(this.key) === true
      if (hasOtherMembers) this.checkLater()
    }
  }

  private keptUp(): void {
    // The member that has capacity need not be one of those for which messages wait.
    if (this.backlogs !== undefined) this.checkLater()
    this.hadCapacity = true
    this.quota = quotaMin
    this.passedCount = 0
    this.pace = this.passing = undefined
    this.report(false, undefined)
    // The group looks again when it has read the message, so only one is in memory at a time.
    const place = this.group.capacity > 0 ? this.oversized.shift() : undefined
    if (place !== undefined) this.group.release(place.source, place.offset)
  }

  private report(isBusy: boolean, waitMs: number | undefined): void {
    const before = this.waitMs
    const isSameWait =
      waitMs === undefined || before === undefined
        ? waitMs === before
        : Math.abs(waitMs - before) < Math.max(waitChangeMin.ms, waitChangeMin.share * before)
    if (isBusy === this.isBusy && isSameWait) return
    this.isBusy = isBusy
    this.waitMs = waitMs
    this.owner.backlogChanged(this.group)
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
    this.passing = undefined
    if (owner.isDeparting) return
    if (group.size === 0) return owner.review(group)
    const isFull = !this.hadCapacity && group.memberCapacity === 0
    this.backlogs?.balance(owner.space.time.uptimeMs())
    if (this.backlogs?.isEmpty === true) this.backlogs = undefined
    if (isFull && owner.remote !== undefined) this.compareWith(owner.remote)
    group.pump()
  }

  /** Reports the backlog, and passes its oldest messages to the shard groups that would serve them sooner. */
  private compareWith(remote: RemoteMembers): void {
    const { backlogs, group, owner } = this
    const [nowMs, uptimeMs] = [owner.space.time.nowMs(), owner.space.time.uptimeMs()]
    const isFirstCheck = this.pace === undefined
    const pace = (this.pace ??= new Pace(uptimeMs))
    pace.check(uptimeMs)
    const waitedMs = nowMs - Math.min(nowMs, group.oldestLoggedAtMs, backlogs?.oldestAtMs ?? nowMs)
    const takesMore = group.online && Number.isFinite(pace.leadMs) && backlogs?.haveRoom !== false
    this.report(group.online, takesMore ? waitedMs + pace.leadMs : undefined)
    // Members that became busy at the same moment have not reported it yet.
    if (isFirstCheck) return

    const need = { isStored: group.hasLoggedBacklog, wantsRoom: true, waitedMs: waitedMs - ageMarginMs }
    const shortestWaitMs = remote.shortestWaitMs(this.key, need)
    const [hasReceiver, isIdle] = [Number.isFinite(shortestWaitMs), shortestWaitMs === 0]
    if (hasReceiver) this.quota = Math.max(this.quota, 2 * this.passedCount)
    else if (pace.mayPass) this.quota = Math.max(quotaMin, Math.floor(this.quota / 2))
    this.passedCount = 0
    if (!isIdle && !(hasReceiver && pace.mayPass)) return
    const beforeMs = isIdle ? Number.POSITIVE_INFINITY : nowMs - shortestWaitMs - ageMarginMs
    const countMax = isIdle ? this.quota : Math.min(this.quota, passedToBusyMax)
    const liveNeed = { ...need, isStored: false }
    this.passedCount +=
      backlogs?.shed(Math.min(countMax, shedPerCheckMax), beforeMs, (message) => owner.shed(group, message, liveNeed)) ?? 0
    if (need.isStored) this.passing = { need, beforeMs, countMax }
  }
}

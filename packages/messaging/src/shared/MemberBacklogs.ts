/**
 * The members of one shared subscription in whose queues its messages wait. Messages that are in no log wait there, so that the limits
 * of each session apply to them. This class moves them between the members of one shard group, oldest first.
 */
import type { Message } from "../messages/Message.js"
import type { SharedGroup } from "../subscribers/SharedGroup.js"
import type { MemberBacklog, Subscriber } from "../subscribers/Subscriber.js"
import { Pace } from "./Pace.js"

/** Messages go to a busy receiver only if they are this much older than its own, so that equal members exchange none. */
export const ageMarginMs = 300
/** A busy receiver gets no more than this in one check. */
export const passedToBusyMax = 64
/** A check takes no more than this from the queues at once, so that a receiver can report its backlog before its own queue overflows. */
export const shedPerCheckMax = 500

interface Measured extends MemberBacklog {
  readonly member: Subscriber
  readonly pace: Pace
}

export class MemberBacklogs {
  /** While messages are taken from a queue, it gives them to their new receiver. */
  redirect: ((message: Message) => void) | undefined
  private readonly pacesByMember = new Map<Subscriber, Pace>()
  /** As of the last check, with the oldest backlog first. */
  private measured: ReadonlyArray<Measured> = []

  constructor(private readonly group: SharedGroup) {}

  get isEmpty(): boolean {
    return this.pacesByMember.size === 0
  }

  get oldestAtMs(): number {
    return this.measured[0]?.oldestAtMs ?? Number.POSITIVE_INFINITY
  }

  get haveRoom(): boolean {
    return this.measured.every(({ roomCount }) => roomCount > 0)
  }

  add(member: Subscriber, time: { uptimeMs(): number }): void {
    if (!this.pacesByMember.has(member)) this.pacesByMember.set(member, new Pace(time.uptimeMs()))
  }

  delete(member: Subscriber): void {
    this.pacesByMember.delete(member)
  }

  /** A member that has emptied its own queue continues with the oldest queue of the others. */
  progressed(member: Subscriber): void {
    const pace = this.pacesByMember.get(member)
    if (pace !== undefined) pace.hasProgressed = true
    if (member.capacity > 0) this.passToIdleMembers()
  }

  /** Takes messages from the queues for as long as another member has capacity, and then moves old ones from slow to faster members. */
  balance(uptimeMs: number): void {
    for (const pace of this.pacesByMember.values()) pace.check(uptimeMs)
    this.measure()
    if (this.group.memberCapacity > 0) this.passToIdleMembers()
    else if (!this.passToFasterMembers()) return
    this.measure()
  }

  /** Gives messages that were published before `beforeMs` to `receiver`, and returns their number. */
  shed(countMax: number, beforeMs: number, receiver: (message: Message) => void): number {
    let left = countMax
    for (const { member, oldestAtMs } of this.measured) {
      if (left === 0 || oldestAtMs >= beforeMs) break
      left -= this.take(member, left, beforeMs, receiver)
    }
    return countMax - left
  }

  private measure(): void {
    const measured: Array<Measured> = []
    for (const [member, pace] of this.pacesByMember) {
      const backlog = member.backlogOf?.(this.group)
      if (backlog === undefined) this.pacesByMember.delete(member)
      else measured.push({ ...backlog, member, pace })
    }
    this.measured = measured.sort((left, right) => left.oldestAtMs - right.oldestAtMs)
  }

  private passToIdleMembers(): void {
    const { group } = this
    for (const { member } of this.measured) {
      while (member.capacity === 0) {
        const countMax = Math.min(group.memberCapacity, shedPerCheckMax)
        if (countMax === 0) return
        if ((member.returnWaiting?.(group, countMax, Number.POSITIVE_INFINITY) ?? 0) === 0) break
      }
    }
  }

  /** Pairs the oldest backlog with the best receiver, the second oldest with the second best, and so on. Returns whether it found a pair. */
  private passToFasterMembers(): boolean {
    const { group, measured } = this
    const receivers = measured
      .filter(({ pace, roomCount }) => roomCount > 0 && Number.isFinite(pace.leadMs))
      .map(({ member, oldestAtMs, pace, roomCount }) => ({ member, roomCount, beforeMs: oldestAtMs - pace.leadMs - ageMarginMs }))
      .sort((left, right) => right.beforeMs - left.beforeMs)
    let pairCount = 0
    for (const { count, member, oldestAtMs, pace } of measured) {
      const receiver = receivers.at(pairCount)
      if (receiver === undefined || oldestAtMs >= receiver.beforeMs) break
      if (!pace.mayPass) continue
      const countMax = Math.min(Math.ceil(count / 2), receiver.roomCount, passedToBusyMax)
      this.take(member, countMax, receiver.beforeMs, (message) => group.redeliver(message, receiver.member))
      pairCount++
    }
    return pairCount > 0
  }

  private take(member: Subscriber, countMax: number, beforeMs: number, receiver: (message: Message) => void): number {
    this.redirect = receiver
    const count = member.returnWaiting?.(this.group, countMax, beforeMs) ?? 0
    this.redirect = undefined
    return count
  }
}

/**
 * The consumers of a queue, and whose turn it is: the highest priority that has room gets all, equal ones take turns. With a single
 * active consumer one gets all, and the next in line follows when it leaves.
 */
import type { QueueSubscription } from "./QueueSubscription.js"

interface Equals {
  readonly priority: number
  readonly members: Array<QueueSubscription>
  next: number
}

export class Consumers {
  /** Highest priority first. */
  private readonly groups: Array<Equals> = []
  private active: QueueSubscription | undefined
  count = 0
  isExclusive = false

  constructor(
    public isSingle: boolean,
    /** The single active consumer gives way to one of higher priority, once it has settled what it holds. */
    private readonly givesWay = false
  ) {}

  add(subscription: QueueSubscription): void {
    const { priority, exclusive } = subscription.options
    let index = this.groups.findIndex((group) => group.priority <= priority)
    if (index === -1) index = this.groups.length
    if (this.groups[index]?.priority !== priority) this.groups.splice(index, 0, { priority, members: [], next: 0 })
    ;(this.groups[index] as Equals).members.push(subscription)
    this.count++
    if (this.isSingle) this.active ??= subscription
    if (exclusive) this.isExclusive = true
  }

  /** Makes the consumer the single active one. */
  activate(subscription: QueueSubscription): void {
    if (this.isSingle) this.active = subscription
  }

  /** Answers whether it was there. */
  remove(subscription: QueueSubscription): boolean {
    const index = this.groups.findIndex(({ priority }) => priority === subscription.options.priority)
    const group = this.groups[index]
    const at = group?.members.indexOf(subscription) ?? -1
    if (group === undefined || at === -1) return false
    group.members.splice(at, 1)
    if (group.next > at) group.next--
    if (group.members.length === 0) this.groups.splice(index, 1)
    if (this.active === subscription) this.active = this.groups[0]?.members[0]
    this.count--
    if (subscription.options.exclusive) this.isExclusive = false
    return true
  }

  /** Who gets the next message; undefined where nobody can take one. */
  next(): QueueSubscription | undefined {
    if (this.isSingle) {
      const best = this.groups[0]?.members[0]
      if (best === undefined) return undefined
      this.active ??= best
      if (this.givesWay && best.options.priority > this.active.options.priority) {
        if (this.active.unsettled > 0) return undefined
        this.active = best
      }
      return this.active.canTake() ? this.active : undefined
    }
    for (let index = 0; index < this.groups.length; index++) {
      const group = this.groups[index] as Equals
      const { members } = group
      for (let left = members.length; left > 0; left--) {
        if (group.next >= members.length) group.next = 0
        const member = members[group.next++] as QueueSubscription
        if (member.canTake()) return member
      }
    }
    return undefined
  }

  all(): ReadonlyArray<QueueSubscription> {
    return this.groups.flatMap(({ members }) => members)
  }
}

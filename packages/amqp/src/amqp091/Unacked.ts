/**
 * The deliveries of a channel that wait for an acknowledgement, by delivery tag.
 *
 * Tags only grow, so they lie in order in flat arrays, and most are acknowledged in that order: then the place of a tag follows from the
 * first one's. An entry that is taken from the middle leaves a gap, and gaps go when they are half of all.
 */
import type { Delivery, Queue } from "@effectmq/queues/Queue"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"

/** Where a delivery is settled. */
export interface Holder {
  readonly queue: Queue
  /** False for what basic.get took: that counts towards no prefetch. */
  readonly isConsumer: boolean
  /** The queue has taken back all deliveries of this consumer, and another consumer may hold them now. */
  readonly hasTimedOut?: boolean
}

/** Stands for a delivery that its queue has taken back. */
export const disowned: Delivery = { deliveryCount: 0, isLost: true }

export class Unacked {
  private tags: Array<number> = []
  private deliveries: Array<Delivery | undefined> = []
  private holders: Array<Holder> = []
  private head = 0
  size = 0
  /** Of consumers, not of basic.get. */
  consumed = 0

  add(tag: number, delivery: Delivery, holder: Holder): void {
    this.tags.push(tag)
    this.deliveries.push(delivery)
    this.holders.push(holder)
    this.size++
    if (holder.isConsumer) this.consumed++
  }

  /** Gives the one of this tag to `settle`; false where there is none. */
  take(tag: number, settle: (delivery: Delivery, holder: Holder, tag: number) => void): boolean {
    const at = this.find(tag)
    if (at < 0) return false
    this.remove(at, settle)
    this.tidy()
    return true
  }

  /** All up to this tag, in order; 0: all. False where the tag itself is not there. */
  takeUpTo(tag: number, settle: (delivery: Delivery, holder: Holder, tag: number) => void): boolean {
    if (tag !== 0 && this.find(tag) < 0) return false
    while (this.head < this.tags.length && (tag === 0 || (this.tags[this.head] as number) <= tag)) this.remove(this.head, settle)
    this.tidy()
    return true
  }

  /** Its queue has taken back what this consumer held: the tags stay known, and settle nothing. */
  disown(consumer: Holder): void {
    const holder: Holder = { queue: consumer.queue, isConsumer: false }
    for (let at = this.head; at < this.tags.length; at++) {
      if (this.holders[at] !== consumer || this.deliveries[at] === undefined) continue
      this.deliveries[at] = disowned
      this.holders[at] = holder
      this.consumed--
    }
  }

  /** What was taken and is not settled after all, in the order of tags. */
  putBack(taken: ReadonlyArray<{ readonly tag: number; readonly delivery: Delivery; readonly holder: Holder }>): void {
    const all = [...taken]
    this.takeUpTo(0, (delivery, holder, tag) => all.push({ tag, delivery, holder }))
    all.sort((left, right) => left.tag - right.tag)
    for (const { tag, delivery, holder } of all) this.add(tag, delivery, holder)
  }

  private find(tag: number): number {
    const { tags, head } = this
    const first = tags[head]
    if (first === undefined) return -1
    const guess = head + tag - first
    if (tags[guess] === tag) return this.deliveries[guess] === undefined ? -1 : guess
    let low = head
    let high = tags.length - 1
    while (low <= high) {
      const middle = (low + high) >>> 1
      const found = tags[middle] as number
      if (found === tag) return this.deliveries[middle] === undefined ? -1 : middle
      if (found < tag) low = middle + 1
      else high = middle - 1
    }
    return -1
  }

  private remove(at: number, settle: (delivery: Delivery, holder: Holder, tag: number) => void): void {
    const delivery = this.deliveries[at]
    const holder = this.holders[at] as Holder
    this.deliveries[at] = undefined
    while (this.head < this.tags.length && this.deliveries[this.head] === undefined) this.head++
    if (delivery === undefined) return
    work.units += workUnits.settle
    this.size--
    if (holder.isConsumer) this.consumed--
    settle(delivery, holder, this.tags[at] as number)
  }

  private tidy(): void {
    const { length } = this.tags
    if (this.head === length) {
      if (length === 0) return
      this.tags.length = this.deliveries.length = this.holders.length = this.head = 0
    } else if (length > 1024 && this.size * 2 < length) {
      const kept = this.deliveries.map((delivery) => delivery !== undefined)
      this.tags = this.tags.filter((_, at) => kept[at])
      this.holders = this.holders.filter((_, at) => kept[at])
      this.deliveries = this.deliveries.filter((_, at) => kept[at])
      this.head = 0
    }
  }
}

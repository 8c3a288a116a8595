/**
 * Takes a mirror's messages to the topics that all protocols share: through the node's first shard group, or through the home if it has none.
 *
 * Invariant: all messages in flight take the same way, so a change of the way keeps their order.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { Publisher } from "@effectmq/queues/Queue"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { TopicRights } from "../routing/Route.js"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { SharedTopics } from "../hosts/VirtualHosts.js"
import type { ReportDrop } from "../messages/DroppedMessages.js"
import { waitingBytesOf } from "./HomeCalls.js"

export type TopicsWay = Pick<SharedTopics, "share" | "load">

export interface MirrorTopicsPorts {
  readonly pressure: WritePressure
  readonly dropped: ReportDrop
  readonly time: Time
  /** Undefined while the topics are being opened. */
  way(): TopicsWay | undefined
}

const retryMs = 20

class Share implements Publisher {
  constructor(
    private readonly owner: MirrorTopics,
    readonly message: AmqpMessage,
    readonly publisher: Publisher | undefined,
    readonly rights: TopicRights | undefined
  ) {}

  settled(_: number, isAccepted: boolean): void {
    this.owner.answered(this, isAccepted)
  }
}

export class MirrorTopics implements TopicsWay {
  readonly load = {
    givenCount: 0,
    isCongested: () => this.ports.way()?.load?.isCongested() === true,
    isFull: () => this.ports.way()?.load?.isFull?.() === true,
    lacksSubscribers: (routingKey: string) => this.ports.way()?.load?.lacksSubscribers?.(routingKey) === true,
    takeCongested: () => this.way?.load?.takeCongested?.()
  }
  private way: TopicsWay | undefined
  private readonly inFlight = new Set<Share>()
  private readonly waiting = new Fifo<Share>()
  private isRetryDue = false

  constructor(private readonly ports: MirrorTopicsPorts) {}

  get isIdle(): boolean {
    return this.inFlight.size + this.waiting.length === 0
  }

  isUsing(way: TopicsWay): boolean {
    return this.way === way && this.inFlight.size > 0
  }

  /** A message that has to wait counts as routed, because its subscribers are not known yet. */
  share(message: AmqpMessage, publisher?: Publisher, rights?: TopicRights): number {
    this.load.givenCount++
    if (this.waiting.length === 0 && this.chooseWay()) return this.send(new Share(this, message, publisher, rights))
    this.waiting.push(new Share(this, message.compact(), publisher, rights))
    this.ports.pressure.add(waitingBytesOf(message))
    this.ports.pressure.touch()
    this.retryLater()
    return 1
  }

  answered(share: Share, isAccepted: boolean): void {
    if (!this.inFlight.delete(share)) return
    if (share.publisher !== undefined) share.publisher.settled(0, isAccepted)
    else if (!isAccepted) this.ports.dropped("the shared topics cannot store them", share.message.exchange)
  }

  /** The shard group of this way has left the node. The outcome of its messages is unknown, and a repeat could store them twice. */
  abandon(way: TopicsWay): void {
    if (this.way !== way) return
    this.way = undefined
    for (const share of this.inFlight) this.answered(share, false)
  }

  private retryLater(): void {
    if (this.isRetryDue || this.waiting.length === 0) return
    this.isRetryDue = true
    this.ports.time.after(retryMs, () => runInSteps("amqp.mirror-topics", this.sendWaiting()))
  }

  /** Returns false while messages are in flight on another way. */
  private chooseWay(): boolean {
    const way = this.ports.way()
    if (this.inFlight.size === 0) this.way = way
    return way !== undefined && this.way === way
  }

  private send(share: Share): number {
    this.inFlight.add(share)
    return (this.way as TopicsWay).share(share.message, share, share.rights)
  }

  private *sendWaiting(): Generator<void> {
    while (this.waiting.length > 0 && this.chooseWay()) {
      const share = this.waiting.shift() as Share
      this.send(share)
      yield this.ports.pressure.remove(waitingBytesOf(share.message))
    }
    this.isRetryDue = false
    this.retryLater()
  }
}

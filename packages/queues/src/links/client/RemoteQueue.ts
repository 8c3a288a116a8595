/**
 * A queue of another shard group.
 *
 * Invariants
 * - Requests reach the queue in their order. While the queue is out of reach they wait here, and are refused when the link loses patience.
 * - A publish that is in flight when the link ends is sent again before any later one. Its source id makes the queue store it once.
 * - `counts` are those of the last answer, so they are exact in the callback of `whenCurrent`.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { type LinkedQueueState, type QueueNotice, QueueSettlement } from "@effectmq/schemas/rpc/QueueLink"
import * as Effect from "effect/Effect"
import { Attachment } from "./Attachment.js"
import { LinkedPublish, type PublishingQueue } from "./LinkedPublish.js"
import { type Answered, type LinkSession, publishBytes } from "./LinkSession.js"
import { LinkedDelivery } from "./OpenDeliveries.js"
import { type LetterRouter, RemoteLetters } from "./RemoteLetters.js"
import { RemoteSubscription } from "./RemoteSubscription.js"
import type {
  ConsumeOptions,
  Consumer,
  Delivery,
  GetCallback,
  PeekedMessage,
  Publisher,
  Queue,
  QueueCounts,
  QueueDeclaration,
  QueueTotals,
  Subscription
} from "../../Queue.js"
import { queueChanges } from "../../scheduling/QueueChanges.js"
import type { LinkedQueue, QueueLink } from "./QueueLink.js"
import type { QueueMessage } from "../../messages/QueueMessage.js"
import type { QueueKind, QueueSettings } from "../../QueueSettings.js"
import type { Turns } from "../../scheduling/Turns.js"

/** Its virtual host, which opens and removes it, and routes its dead letters. */
export interface QueueManager extends LetterRouter {
  readonly tenant: string
  /** Run after a removal that the queue's group may have missed. */
  readonly whenLeftOver?: Effect.Effect<void> | undefined
}

export type StreamFacts = Pick<Queue, "foreignTopic" | "ownTopic" | "mqttFilter">

const noStream: StreamFacts = {}
const nothing: LinkedQueueState = { counts: { ready: 0, unacknowledged: 0, consumers: 0, readyBytes: 0 } }

export class RemoteQueue implements Queue, LinkedQueue, PublishingQueue {
  readonly name: string
  readonly kind: QueueKind
  readonly turns: Turns
  settings: QueueSettings
  readonly handle: number
  /** Set for a queue without a placement, which its next owner finds by its name. */
  tenant: string | undefined
  /** The id under which it was last resumed. */
  private resumedId: string | undefined
  private readonly attachment: Attachment
  private isAttaching = false
  /** Absent until its first dead letter. */
  private letters: RemoteLetters | undefined
  private state = nothing
  /** Of a transient auto-delete queue. Its manager passes it on, so that the queue still ends after it has been opened again. */
  hadConsumer = false
  /** Publishes that are in flight, or wait here. */
  unansweredCount = 0
  /** Each with the `foreignTopic` that its rights were checked for. */
  private subscriptions: Map<RemoteSubscription, string | undefined> | undefined

  constructor(
    private readonly declaration: QueueDeclaration,
    /** A queue that is stored without an id or a placement gets a new id from each home. */
    public id: string,
    readonly link: QueueLink,
    private readonly stream: StreamFacts = noStream,
    private readonly manager?: QueueManager,
    /** Called each time its group answers that the queue is not open. */
    private readonly onUnopened?: (name: string) => void
  ) {
    this.name = declaration.name
    this.kind = declaration.kind
    this.settings = declaration.settings
    this.turns = link.ports.turns
    this.handle = link.nextNumber()
    this.attachment = new Attachment(this, link)
    link.queuesByHandle.set(this.handle, this)
    if (manager !== undefined) this.wantInBackground()
  }

  get isOverdue(): boolean {
    return this.attachment.isOverdue
  }

  get isAttached(): boolean {
    return this.attachment.session !== undefined
  }

  get isResumable(): boolean {
    return this.kind !== "stream" && this.attachment.end === undefined
  }

  /** Its group answers, and for a while has not been able to open it. */
  get isRefused(): boolean {
    return this.isOverdue && this.attachment.hasFailedToOpen
  }

  get foreignTopic(): string | undefined {
    return this.state.foreignTopic ?? this.stream.foreignTopic
  }

  get ownTopic(): string | undefined {
    return this.foreignTopic === undefined ? this.stream.ownTopic : undefined
  }

  get fault(): string | undefined {
    if (this.isRefused) return "its shard group cannot open it"
    if (this.isOverdue || (this.attachment.isInBacklog && this.link.isOverdue)) return "its shard group does not answer"
    return this.attachment.isInBacklog && this.state === nothing ? "its shard group has not opened it yet" : this.state.fault
  }

  counts(): QueueCounts {
    return this.state.counts
  }

  totals(): QueueTotals {
    return this.state.totals ?? { published: 0, delivered: 0, acknowledged: 0, redelivered: 0 }
  }

  mqttFilter(): string | undefined {
    return this.stream.mqttFilter?.()
  }

  publish(message: QueueMessage, publisher: Publisher | undefined, tag: number): void {
    const { pressure } = this.link.ports
    const { session } = this.attachment
    const publish = new LinkedPublish(this, message, publisher, tag)
    this.unansweredCount++
    this.link.unansweredCount++
    if (pressure.isOverrun) this.turns.add({ takeTurn: () => this.answer(publish, false) })
    else if (session === undefined) this.publishLater(publish)
    else session.publish(this.handle, publish)
    pressure.touch()
  }

  repeat(publish: LinkedPublish): void {
    if (!publish.isRepeat) this.link.ids.repeatCount++
    publish.isRepeat = true
    this.publishLater(publish)
  }

  answer(publish: LinkedPublish, isAccepted: boolean, isByRule?: boolean): void {
    const { link } = this
    publish.message = undefined
    this.unansweredCount--
    link.unansweredCount--
    if (publish.isRepeat) link.ids.repeatCount--
    if (publish.publisher !== undefined) publish.publisher.settled(publish.tag, isAccepted, isByRule)
    else if (!isAccepted && !isByRule) link.ports.dropped?.(this.name)
  }

  private publishLater(publish: LinkedPublish): void {
    const { pressure } = this.link.ports
    publish.message = (publish.message as QueueMessage).compact()
    const bytes = (this.link.waitingFanOut.isCopy(publish.message) ? 0 : publish.message.sizeBytes) + 4 * publishBytes
    const checkedTopic = this.foreignTopic
    pressure.add(bytes)
    this.attachment.whenAttached({
      isPatient: publish.publisher === undefined,
      send: (session) => {
        if (this.foreignTopic === checkedTopic) session.publish(this.handle, publish)
        else this.answer(publish, false, true)
        pressure.remove(bytes)
      },
      refuse: (isDeleted) => {
        this.answer(publish, isDeleted)
        pressure.remove(bytes)
      }
    })
  }

  consume(consumer: Consumer, options: ConsumeOptions): Subscription {
    const subscription = new RemoteSubscription(this.link.nextNumber(), consumer, options, this)
    this.subscriptions ??= new Map()
    this.subscriptions.set(subscription, this.foreignTopic)
    if (this.attachment.end === undefined) this.link.subscribed.add(this)
    if (this.attachment.session !== undefined) subscription.subscribe(this.attachment.session, this.handle)
    else if (this.attachment.end !== undefined) this.turns.add({ takeTurn: () => subscription.cancelled("deleted") })
    else this.attachment.whenAttached({ send: () => {}, refuse: () => subscription.accepted(true) })
    return subscription
  }

  left(subscription: RemoteSubscription): void {
    this.subscriptions?.delete(subscription)
    if (this.subscriptions?.size === 0) this.link.subscribed.delete(this)
  }

  get(noAck: boolean, callback: GetCallback): void {
    this.ask("get", true, (answer, message) => {
      const { session } = this.link
      if (answer?.delivery === undefined || session === undefined) return callback(undefined, false, undefined, 0)
      const { deliveryCount, failures, id, place } = answer.delivery
      const delivery = new LinkedDelivery(session, id, deliveryCount, failures, -1)
      if (place !== undefined) delivery.place(place)
      this.link.deliveries.add(delivery, this, false)
      if (this.attachment.end !== undefined) {
        // The link outlives this proxy, so the queue would hold the message for as long as the link lasts.
        this.release(delivery, false)
        return callback(undefined, false, undefined, 0)
      }
      if (noAck) this.ack(delivery)
      callback(message, deliveryCount > 0, noAck ? undefined : delivery, answer.count ?? 0)
    })
  }

  peek(countMax: number, callback: (messages: ReadonlyArray<PeekedMessage> | undefined) => void): void {
    const peeked: Array<PeekedMessage> = []
    const heard: Answered = (answer, message) => {
      if (message !== undefined) peeked.push({ message: message.compact(), isRedelivered: answer?.isRedelivered === true })
      else callback(answer?.isDone === true ? peeked : undefined)
    }
    this.attachment.whenAttached({
      send: (session) => session.call({ is: "peek", handle: this.handle, countMax }, heard),
      refuse: () => callback(undefined)
    })
  }

  ack(delivery: Delivery): void {
    if (delivery instanceof LinkedDelivery) this.link.deliveries.settle(delivery, QueueSettlement.ack)
  }

  reject(delivery: Delivery): void {
    if (delivery instanceof LinkedDelivery) this.link.deliveries.settle(delivery, QueueSettlement.reject)
  }

  release(delivery: Delivery, failed: boolean, isCounted = false): void {
    const released = isCounted ? QueueSettlement.countedRelease : QueueSettlement.release
    if (delivery instanceof LinkedDelivery) this.link.deliveries.settle(delivery, failed ? QueueSettlement.fail : released)
  }

  whenCurrent(callback: () => void): void {
    this.ask("current", true, () => callback())
  }

  whenConfirmed(callback: () => void): void {
    this.ask("current", true, () => callback(), true)
  }

  whenSettled(callback: (isDurable: boolean) => void): void {
    // A resumable link repeats the settlements first. If it cannot, their deliveries are lost.
    this.ask("settled", this.link.ports.hello.linkId !== undefined, (answer) =>
      callback(answer?.isDone === true || this.attachment.end === "deleted")
    )
  }

  purge(): number {
    this.purgeThen(() => {})
    return this.state.counts.ready
  }

  purgeThen(callback: (count: number | undefined) => void): void {
    this.ask("purge", true, (answer) => callback(this.attachment.end === "deleted" ? 0 : answer?.count))
  }

  touch(expectsConsumer?: boolean): void {
    if (this.settings.expiresMs === undefined && expectsConsumer !== true) return
    const request = { is: "touch", handle: this.handle, expectsConsumer } as const
    this.attachment.whenAttached({ send: ({ wire }) => wire.control(request), refuse: () => {} })
  }

  configure(settings: QueueSettings): void {
    this.settings = settings
    if (this.manager !== undefined) this.attachment.session?.wire.control({ is: "configure", handle: this.handle, settings })
    if (this.manager?.host.isRestoring !== true) this.attachment.restored()
  }

  /** Without a manager the queue is gone already, and only this stand-in ends. */
  remove(): ReturnType<Queue["remove"]> {
    const { ready } = this.state.counts
    const { isAttached, manager } = this
    this.close("deleted")
    const removed = awaitCallback<void>((resume) =>
      this.link.call({ is: "remove", id: this.id }, 0, (answer) =>
        resume(isAttached && answer !== undefined ? Effect.void : (manager?.whenLeftOver ?? Effect.void))
      )
    )
    return { ready, done: manager === undefined ? Effect.void : removed }
  }

  /** `closed`: the queue goes on, but not for this user. */
  close(end: "deleted" | "closed"): void {
    if (this.attachment.end !== undefined) return
    const session = this.resumedId === undefined ? this.attachment.session : this.link.session
    this.attachment.close(end)
    session?.wire.control({ is: "detach", handle: this.handle, id: this.resumedId })
    this.link.queuesByHandle.delete(this.handle)
    this.link.subscribed.delete(this)
    this.link.satisfied(this)
    if (!this.attachment.hasWaiting && this.subscriptions === undefined) return
    this.turns.add({
      takeTurn: () => {
        for (const subscription of this.subscriptions?.keys() ?? []) subscription.cancelled("deleted")
        this.attachment.refuseWaiting(end === "deleted")
      }
    })
  }

  // The link's side

  attach(session: LinkSession): void {
    if (this.isAttaching) return
    this.isAttaching = true
    const { declaration, handle, id, manager, settings } = this
    const open = manager && { tenant: manager.tenant, declaration: { ...declaration, settings } }
    session.call({ is: "attach", handle, id, open }, (answer) => {
      this.isAttaching = false
      this.attachment.hasFailedToOpen = manager !== undefined && answer !== undefined && answer.state === undefined
      if (answer === undefined) return
      if (answer.state === undefined) return this.onUnopened?.(this.name)
      if (this.attachment.end !== undefined) return session.wire.control({ is: "detach", handle })
      this.stated(answer.state)
      this.attachment.attached(session)
      if (this.hadConsumer && manager !== undefined) session.wire.control({ is: "touch", handle, hadConsumer: true })
      if (this.settings !== settings) this.configure(this.settings)
      for (const [subscription, checkedTopic] of this.subscriptions ?? []) {
        if (checkedTopic === this.foreignTopic) subscription.subscribe(session, handle)
        else this.turns.add({ takeTurn: () => subscription.cancelled("deleted") })
      }
      this.attachment.sendWaiting(session)
    })
  }

  resume(session: LinkSession): void {
    const { handle, id, name, tenant } = this
    const consumers = [...(this.subscriptions?.keys() ?? [])].flatMap((subscription) => subscription.resumeIn(session) ?? [])
    this.resumedId = id
    session.wire.control({ is: "resume", handle, id, tenant, name, consumers })
  }

  detached(): void {
    this.attachment.detached()
    for (const subscription of this.subscriptions?.keys() ?? []) subscription.lost()
    if ((this.subscriptions?.size ?? 0) > 0) this.attachment.want()
    else if (this.manager !== undefined) this.wantInBackground()
  }

  takeTurn(): void {
    if (this.attachment.isInBacklog && this.attachment.end === undefined) this.attachment.want()
  }

  review(nowMs: number, waitMsMax?: number): void {
    this.attachment.review(nowMs, waitMsMax)
  }

  stated(state: LinkedQueueState): void {
    this.state = state
    queueChanges.count++
  }

  notice(notice: Extract<QueueNotice, { readonly handle: number }>, message: QueueMessage | undefined): void {
    const { manager } = this
    const { session } = this.link
    if (manager === undefined || session === undefined) return
    if (notice.is === "ended") return manager.host.isRestoring === true ? undefined : manager.host.ended(this)
    this.letters ??= new RemoteLetters(manager)
    this.letters.route(session, notice, message)
  }

  /** `isRepeatable`: it is asked again if the link ends first. */
  private ask(is: "current" | "settled" | "purge" | "get", isRepeatable: boolean, answered: Answered, needsProof?: true): void {
    const heard: Answered = (answer, message) => {
      if (answer === undefined && isRepeatable) return this.ask(is, isRepeatable, answered, needsProof)
      if (answer?.state !== undefined) this.stated(answer.state)
      answered(answer, message)
    }
    this.attachment.whenAttached({
      send: (session) => session.call({ is, handle: this.handle, needsProof }, heard),
      refuse: () => answered(undefined)
    })
  }

  private wantInBackground(): void {
    this.attachment.wantInBackground(this.manager?.host.isRestoring === true && this.kind !== "stream")
  }
}

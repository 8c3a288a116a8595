/**
 * A queue of another shard group.
 *
 * Invariants
 * - Requests reach the queue in their order. While the queue is out of reach they wait here, and are refused when the link loses patience.
 * - A publish that is in flight when the link ends is sent again before any later one. Its source id makes the queue store it once.
 * - `counts` are those of the last answer, so they are exact in the callback of `whenCurrent`.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { thresholds } from "@effectmq/runtime/Thresholds"
import { isSourceId } from "@effectmq/eventsource/deduplication/SourceId"
import { type LinkedQueueState, type QueueNotice, QueueSettlement } from "@effectmq/schemas/rpc/QueueLink"
import * as Effect from "effect/Effect"
import { LinkedPublish, type PublishingQueue } from "./LinkedPublish.js"
import { type Answered, type LinkSession, publishBytes } from "./LinkSession.js"
import { LinkedDelivery } from "./OpenDeliveries.js"
import { RemoteSubscription } from "./RemoteSubscription.js"
import type {
  ConsumeOptions,
  Consumer,
  Delivery,
  GetCallback,
  PeekedMessage,
  Progress,
  Publisher,
  Queue,
  QueueCounts,
  QueueDeclaration,
  QueueHost,
  QueueTotals,
  Subscription
} from "../../Queue.js"
import { queueChanges } from "../../scheduling/QueueChanges.js"
import { type LinkedQueue, patienceMs, type QueueLink } from "./QueueLink.js"
import type { QueueMessage } from "../../messages/QueueMessage.js"
import type { QueueKind, QueueSettings } from "../../QueueSettings.js"
import type { Turns } from "../../scheduling/Turns.js"

/** Its virtual host, which opens and removes it, and routes its dead letters. */
export interface QueueManager {
  readonly tenant: string
  readonly host: QueueHost
  queueNamed(name: string): Queue | undefined
  /** Run after a removal that the queue's group may have missed. */
  readonly whenLeftOver?: Effect.Effect<void> | undefined
}

export type StreamFacts = Pick<Queue, "foreignTopic" | "ownTopic" | "mqttFilter">

interface Waiting {
  send(session: LinkSession): void
  refuse(isDeleted: boolean): void
  /** A publish that nobody would hear of: it waits as long as it takes, and slows its connection. */
  readonly isPatient?: boolean
}

const noStream: StreamFacts = {}
const nothing: LinkedQueueState = { counts: { ready: 0, unacknowledged: 0, consumers: 0, readyBytes: 0 } }
/** Among the names of queues, none of which is empty. */
const topicsName = ""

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
  /** A dead letter has failed, so those that follow it must fail too. */
  private hasFailedLetter = false
  /** The session that it was last attached to, which may have ended. */
  private attachedTo: LinkSession | undefined
  private isAttaching = false
  private wantedSinceMs: number | undefined
  isOverdue = false
  /** It waits for its turn to be attached, and no client needs it yet. */
  private isInBacklog = false
  /** It counts as in the backlog, but the link hears of it only when its virtual host is restored. */
  private awaitsRestore = false
  private hasFailedToOpen = false
  private end: "deleted" | "closed" | undefined
  private state = nothing
  /** Of a transient auto-delete queue. Its manager passes it on, so that the queue still ends after it has been opened again. */
  hadConsumer = false
  /** Publishes that are in flight, or wait here. */
  unansweredCount = 0
  private waiting: Array<Waiting> = []
  /** Each with the `foreignTopic` that its rights were checked for. */
  private subscriptions: Map<RemoteSubscription, string | undefined> | undefined

  constructor(
    private readonly declaration: QueueDeclaration,
    /** A queue that was declared before 0.8.0 and has no placement gets a new id from each home. */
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
    link.queuesByHandle.set(this.handle, this)
    if (manager !== undefined) this.wantInBackground()
  }

  /** Defined while it is attached. The end of a session thus detaches all its queues at once. */
  private get session(): LinkSession | undefined {
    return this.attachedTo === this.link.session ? this.attachedTo : undefined
  }

  get isAttached(): boolean {
    return this.session !== undefined
  }

  get isResumable(): boolean {
    return this.kind !== "stream" && this.end === undefined
  }

  /** Its group answers, and for a while has not been able to open it. */
  get isRefused(): boolean {
    return this.isOverdue && this.hasFailedToOpen
  }

  get foreignTopic(): string | undefined {
    return this.state.foreignTopic ?? this.stream.foreignTopic
  }

  get ownTopic(): string | undefined {
    return this.foreignTopic === undefined ? this.stream.ownTopic : undefined
  }

  get fault(): string | undefined {
    if (this.isRefused) return "its shard group cannot open it"
    if (this.isOverdue || (this.isInBacklog && this.link.isOverdue)) return "its shard group does not answer"
    return this.isInBacklog && this.state === nothing ? "its shard group has not opened it yet" : this.state.fault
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
    const publish = new LinkedPublish(this, message, publisher, tag)
    this.unansweredCount++
    this.link.unansweredCount++
    if (pressure.isOverrun) this.turns.add({ takeTurn: () => this.answer(publish, false) })
    else if (this.session === undefined) this.publishLater(publish)
    else this.session.publish(this.handle, publish)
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
    this.whenAttached({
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
    if (this.end === undefined) this.link.subscribed.add(this)
    if (this.session !== undefined) subscription.subscribe(this.session, this.handle)
    else if (this.end !== undefined) this.turns.add({ takeTurn: () => subscription.cancelled("deleted") })
    else this.whenAttached({ send: () => {}, refuse: () => subscription.accepted(true) })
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
      if (this.end !== undefined) {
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
    this.whenAttached({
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
      callback(answer?.isDone === true || this.end === "deleted")
    )
  }

  purge(): number {
    this.purgeThen(() => {})
    return this.state.counts.ready
  }

  purgeThen(callback: (count: number | undefined) => void): void {
    this.ask("purge", true, (answer) => callback(this.end === "deleted" ? 0 : answer?.count))
  }

  touch(expectsConsumer?: boolean): void {
    if (this.settings.expiresMs === undefined && expectsConsumer !== true) return
    const request = { is: "touch", handle: this.handle, expectsConsumer } as const
    this.whenAttached({ send: ({ wire }) => wire.control(request), refuse: () => {} })
  }

  configure(settings: QueueSettings): void {
    this.settings = settings
    if (this.manager !== undefined) this.session?.wire.control({ is: "configure", handle: this.handle, settings })
    if (this.awaitsRestore && this.manager?.host.isRestoring !== true) this.joinBacklog()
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
    if (this.end !== undefined) return
    this.end = end
    this.awaitsRestore = false
    const session = this.resumedId === undefined ? this.session : this.link.session
    session?.wire.control({ is: "detach", handle: this.handle, id: this.resumedId })
    this.attachedTo = undefined
    this.link.queuesByHandle.delete(this.handle)
    this.link.subscribed.delete(this)
    this.link.satisfied(this)
    if (this.waiting.length === 0 && this.subscriptions === undefined) return
    this.turns.add({
      takeTurn: () => {
        for (const subscription of this.subscriptions?.keys() ?? []) subscription.cancelled("deleted")
        for (const one of this.waiting.splice(0)) one.refuse(end === "deleted")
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
      this.hasFailedToOpen = manager !== undefined && answer !== undefined && answer.state === undefined
      if (answer === undefined) return
      if (answer.state === undefined) return this.onUnopened?.(this.name)
      if (this.end !== undefined) return session.wire.control({ is: "detach", handle })
      this.attachedTo = session
      this.stated(answer.state)
      this.wantedSinceMs = undefined
      this.isOverdue = false
      this.link.satisfied(this)
      if (this.hadConsumer && manager !== undefined) session.wire.control({ is: "touch", handle, hadConsumer: true })
      if (this.settings !== settings) this.configure(this.settings)
      for (const [subscription, checkedTopic] of this.subscriptions ?? []) {
        if (checkedTopic === this.foreignTopic) subscription.subscribe(session, handle)
        else this.turns.add({ takeTurn: () => subscription.cancelled("deleted") })
      }
      this.sendWaiting(session)
    })
  }

  resume(session: LinkSession): void {
    const { handle, id, name, tenant } = this
    const consumers = [...(this.subscriptions?.keys() ?? [])].flatMap((subscription) => subscription.resumeIn(session) ?? [])
    this.resumedId = id
    session.wire.control({ is: "resume", handle, id, tenant, name, consumers })
  }

  /** What their callbacks ask meanwhile comes behind all that waited. */
  private sendWaiting(session: LinkSession): void {
    this.attachedTo = undefined
    this.wantedSinceMs = 0
    for (const one of this.waiting) one.send(session)
    this.waiting = []
    this.wantedSinceMs = undefined
    if (this.end === undefined) this.attachedTo = session
  }

  detached(): void {
    this.attachedTo = undefined
    this.hasFailedToOpen = false
    for (const subscription of this.subscriptions?.keys() ?? []) subscription.lost()
    if ((this.subscriptions?.size ?? 0) > 0) this.want()
    else if (this.manager !== undefined) this.wantInBackground()
  }

  takeTurn(): void {
    if (this.isInBacklog && this.end === undefined) this.want()
  }

  review(nowMs: number, waitMsMax = patienceMs): void {
    if (this.link.isStopped) for (const one of this.waiting.splice(0)) one.refuse(false)
    if (nowMs - (this.wantedSinceMs ?? nowMs) < (this.hasFailedToOpen ? patienceMs : waitMsMax) || this.isOverdue) return
    this.isOverdue = true
    const refused = this.waiting.filter(({ isPatient }) => isPatient !== true)
    this.waiting = this.waiting.filter(({ isPatient }) => isPatient === true)
    for (const one of refused) one.refuse(false)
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
    const { barred, follows, isAtMostOnce, letter, routingKeys } = notice
    if (follows === false) this.hasFailedLetter = false
    const reached = notice.reached.flatMap((name) =>
      name === topicsName ? ("topics" as const) : (manager.queueNamed(name) ?? [])
    )
    const hasFailed = manager.host.isRestoring === true || (follows === true && this.hasFailedLetter)
    const progress: Progress = { reached: new Set(reached), hasFailed }
    const settled = (_: number, isAccepted: boolean): void => {
      if (follows !== undefined && progress.hasFailed && !isAccepted) this.hasFailedLetter = true
      const names = isAccepted ? [] : [...progress.reached].map((one) => (one === "topics" ? topicsName : one.name))
      session.wire.control({ is: "letter-routed", letter, isAccepted, hasFailed: progress.hasFailed, reached: names })
    }
    if (progress.hasFailed || message === undefined) return settled(0, false)
    if (isSourceId(notice.sourceId)) message.sourceId = notice.sourceId
    message.mayBeRepeat = notice.mayBeRepeat === true
    const mayEnter = (name: string) => !barred.includes(name)
    manager.host.deadLetter({ message, routingKeys, progress, isAtMostOnce, mayEnter }, { settled }, 0)
  }

  /** `isRepeatable`: it is asked again if the link ends first. */
  private ask(is: "current" | "settled" | "purge" | "get", isRepeatable: boolean, answered: Answered, needsProof?: true): void {
    const heard: Answered = (answer, message) => {
      if (answer === undefined && isRepeatable) return this.ask(is, isRepeatable, answered, needsProof)
      if (answer?.state !== undefined) this.stated(answer.state)
      answered(answer, message)
    }
    this.whenAttached({
      send: (session) => session.call({ is, handle: this.handle, needsProof }, heard),
      refuse: () => answered(undefined)
    })
  }

  private whenAttached(waiting: Waiting): void {
    if (this.session !== undefined) waiting.send(this.session)
    else if (this.end !== undefined || this.link.isStopped || (this.isOverdue && waiting.isPatient !== true)) {
      this.turns.add({ takeTurn: () => waiting.refuse(this.end === "deleted") })
    } else {
      this.waiting.push(waiting)
      this.want()
    }
  }

  private wantInBackground(): void {
    if (this.wantedSinceMs !== undefined || this.isInBacklog) return
    const isRestoring = this.manager?.host.isRestoring === true && this.kind !== "stream"
    if (isRestoring && this.link.queuesByHandle.size > thresholds.queuesAttachedInRestore)
      this.isInBacklog = this.awaitsRestore = true
    else this.joinBacklog()
  }

  private joinBacklog(): void {
    this.awaitsRestore = false
    if (this.link.hasRoomFor(this)) this.want()
    else this.isInBacklog = true
  }

  private want(): void {
    this.isInBacklog = this.awaitsRestore = false
    if (this.wantedSinceMs !== undefined) return
    this.wantedSinceMs = this.link.nowMs()
    this.link.want(this)
  }
}

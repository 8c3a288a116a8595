/**
 * The link from a node or a shard group to the queues of one shard group. It connects when a queue needs it, and again after each outage.
 */
import { thresholds } from "@effectmq/runtime/Thresholds"
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import type { LinkedQueueState, QueueNotice } from "@effectmq/schemas/rpc/QueueLink"
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { FanOut, PublishIds } from "./LinkedPublish.js"
import { type Answered, LinkSession, type SessionOwner } from "./LinkSession.js"
import type { Call } from "../LinkTypes.js"
import { OpenDeliveries } from "./OpenDeliveries.js"
import type { QueueMessage } from "../../messages/QueueMessage.js"
import type { Turns } from "../../scheduling/Turns.js"
import type { WritePressure } from "../../scheduling/WritePressure.js"

export const retryMs = 200
/** A planned move takes less than `quickRetriesMs`, so the link tries more often for that long after a session has ended. */
const quickRetryMs = 40
const quickRetriesMs = 2000
/** How long work waits for a queue that is out of reach: a failover takes less. */
export const patienceMs = 10_000
/** A move copies the transient messages, and one move can follow another. */
const movePatienceMs = 30_000
/** At most so many of them begin in one turn of the event loop, because each request of a client waits for several turns. */
const backgroundPerTurnMax = 32
const detachedPerTurnMax = 1000
/** How long a link tries to resume if no queue needs it. A group that returns later asks for the resumption. */
const resumePatienceMs = 30_000

export interface LinkedQueue {
  /** Called while it is among `wanting` and there is a session. */
  attach(session: LinkSession): void
  /** The session has ended. A queue that is not among `subscribed` may hear of that some turns later, unless it is attached again by then. */
  detached(): void
  readonly isAttached: boolean
  readonly isResumable: boolean
  /** Reports the queue and its consumers in the resumption of a new session. */
  resume(session: LinkSession): void
  /** Its turn in the backlog has come. */
  takeTurn(): void
  /** It has been out of reach for longer than `patienceMs`, or than `movePatienceMs` in a move. */
  readonly isOverdue: boolean
  /** Called now and then while it is among `wanting`. */
  review(nowMs: number, waitMsMax?: number): void
  stated(state: LinkedQueueState): void
  notice(notice: Extract<QueueNotice, { readonly handle: number }>, message: QueueMessage | undefined): void
}

export interface QueueLinkPorts {
  readonly turns: Turns
  /** Publishes count until they are answered. */
  readonly pressure: WritePressure
  /** Tells the links of one group apart, and its activations. A link with a unique `linkId` asks to be resumable. */
  readonly hello: { readonly name: number; readonly epoch: number; readonly linkId?: string | undefined }
  /** Called for a message that is not stored although its queue exists, if its publisher waits for no answer. */
  dropped?(queue: string): void
  /** Whether the group is healthy, and is moving or has just moved. It is asked at each review. */
  isMoving?(): boolean
  /** Calls one of the two. */
  connect(accept: (stream: NodeLink) => NodeLinkHandler, failed: () => void): void
}

interface WaitingCall {
  readonly call: Call
  readonly answered: Answered
  readonly dueMs: number
}

export class QueueLink implements SessionOwner {
  session: LinkSession | undefined
  readonly ids = new PublishIds()
  readonly deliveries: OpenDeliveries
  readonly waitingFanOut = new FanOut()
  /** Publishes that are in flight, or wait for their queue. */
  unansweredCount = 0
  readonly queuesByHandle = new Map<number, LinkedQueue>()
  /** The queues that have consumers. */
  readonly subscribed = new Set<LinkedQueue>()
  /** Those that need to be attached and are not. */
  private readonly wanting = new Set<LinkedQueue>()
  /** Those that are attached in the background, as there is room among `wanting`. */
  private readonly backlog = new Fifo<LinkedQueue>()
  private isBacklogDue = false
  /** Defined while the counts are being read. */
  private laterRefreshes: Array<() => void> | undefined
  private calls: Array<WaitingCall> = []
  private lastNumber = 0
  private endedSessionCount = 0
  private sessionEndedAtMs = Number.NEGATIVE_INFINITY
  /** Until then it connects even if no queue needs it, because the group waits for its resumption. */
  private resumesUntilMs = Number.NEGATIVE_INFINITY
  private isConnecting = false
  private isReviewDue = false
  /** Its own group has left the node, so no queue will be attached again. */
  isStopped = false

  constructor(readonly ports: QueueLinkPorts) {
    this.deliveries = new OpenDeliveries(ports.turns)
  }

  private get needsResumption(): boolean {
    return this.ports.hello.linkId !== undefined && !this.isStopped && (this.subscribed.size > 0 || !this.deliveries.isEmpty)
  }

  /** The group has a new owner with this epoch. Returns whether the link will resume there. */
  ownerChanged(epoch: number): boolean {
    const { session } = this
    if (session?.isGreeted === true && (session.ownerEpoch ?? -1) < epoch) session.wire.close("the shard group has a new owner")
    if (!this.needsResumption) return false
    if (this.session?.isGreeted === true) return this.session.ownerEpoch === epoch
    this.resumeSoon()
    if (this.session === undefined) this.connect()
    return true
  }

  greeted(session: LinkSession): void {
    this.resumesUntilMs = Number.NEGATIVE_INFINITY
    if (session.ownerEpoch === undefined) this.deliveries.lose()
    else this.deliveries.resume(session, this.subscribed)
  }

  private resumeSoon(): void {
    this.sessionEndedAtMs = this.nowMs()
    this.resumesUntilMs = this.sessionEndedAtMs + resumePatienceMs
    this.reviewLater()
  }

  /** For a handle or a consumer. */
  nextNumber(): number {
    return ++this.lastNumber
  }

  nowMs(): number {
    const { time } = this.ports.turns
    return time.uptimeMs()
  }

  want(queue: LinkedQueue): void {
    if (this.wanting.has(queue)) return
    this.wanting.add(queue)
    if (this.session === undefined) this.connect()
    else queue.attach(this.session)
    this.reviewLater()
  }

  /** For a queue that no client waits for. Returns false if it has to wait for its turn, which `takeTurn` announces. */
  hasRoomFor(queue: LinkedQueue): boolean {
    if (this.wanting.size < thresholds.queuesAttachedInBackground && this.backlog.length === 0) return true
    this.backlog.push(queue)
    this.scheduleBacklog()
    return false
  }

  /** Whether the queues ahead of the backlog have been out of reach for too long. */
  get isOverdue(): boolean {
    const [first] = this.wanting
    return this.session === undefined && first?.isOverdue === true
  }

  satisfied(queue: LinkedQueue): void {
    this.wanting.delete(queue)
    this.scheduleBacklog()
  }

  /** Queues that their group cannot open stay among `wanting`, so each review lets some more through. */
  private scheduleBacklog(countMin = 0): void {
    if (this.isBacklogDue || this.backlog.length === 0 || this.isStopped) return
    if (countMin === 0 && this.wanting.size >= thresholds.queuesAttachedInBackground) return
    this.isBacklogDue = true
    this.ports.turns.time.afterTick(() => {
      this.isBacklogDue = false
      const count = Math.max(countMin, Math.min(backgroundPerTurnMax, thresholds.queuesAttachedInBackground - this.wanting.size))
      for (let left = count; left > 0; left--) this.backlog.shift()?.takeTurn()
      this.scheduleBacklog()
    })
  }

  /** For what may be asked twice. It is tried for so long: a group that is being activated ends the links that it gets. */
  call(call: Call, waitMs: number, answered: Answered): void {
    const waiting = { call, answered, dueMs: this.nowMs() + waitMs }
    if (this.session !== undefined) return this.send(this.session, waiting)
    this.calls.push(waiting)
    this.connect()
    this.reviewLater()
  }

  private send(session: LinkSession, waiting: WaitingCall): void {
    session.call(waiting.call, (answer) => {
      if (answer !== undefined || this.isStopped) return waiting.answered(answer)
      this.calls.push(waiting)
      this.reviewLater()
    })
  }

  /** Brings the counts of the attached queues up to date, if there is a session. */
  refresh(done: () => void): void {
    if (this.laterRefreshes !== undefined) return void this.laterRefreshes.push(done)
    this.laterRefreshes = []
    this.readStates([done])
  }

  /** A pass that has begun may have missed a change, so those who ask meanwhile get the next one. */
  private readStates(waiting: ReadonlyArray<() => void>): void {
    const read: Answered = (answer) => {
      for (const [handle, state] of answer?.states ?? []) this.queuesByHandle.get(handle)?.stated(state)
      if (answer?.hasMoreStates === true) return this.readStates(waiting)
      const later = this.laterRefreshes ?? []
      this.laterRefreshes = later.length === 0 ? undefined : []
      if (later.length > 0) this.readStates(later)
      for (const done of waiting) done()
    }
    if (this.session === undefined) read(undefined)
    else this.session.call({ is: "states" }, read)
  }

  /** Its own group has left the node. */
  stop(): void {
    this.isStopped = true
    this.session?.releaseIds()
    this.session?.wire.close("the shard group has left")
    this.deliveries.lose()
    this.review(Number.POSITIVE_INFINITY)
  }

  notice(notice: Extract<QueueNotice, { readonly handle: number }>, message: QueueMessage | undefined): void {
    const queue = this.queuesByHandle.get(notice.handle)
    if (queue !== undefined) queue.notice(notice, message)
    // The queue was deleted while the letter was in flight. A publisher may be waiting for the answer.
    else if (notice.is === "letter")
      this.session?.wire.control({ is: "letter-routed", letter: notice.letter, isAccepted: false, hasFailed: true, reached: [] })
  }

  closed(): void {
    this.session = undefined
    this.sessionEndedAtMs = this.nowMs()
    // The next try is the next review's.
    this.isConnecting = true
    for (const queue of this.subscribed) queue.detached()
    this.detachIdle(this.queuesByHandle.values(), ++this.endedSessionCount)
    this.isConnecting = false
    if (this.needsResumption) this.resumeSoon()
  }

  /** The end of a later session starts the pass anew. */
  private detachIdle(queues: Iterator<LinkedQueue>, endedSessionCount: number): void {
    if (this.isStopped || endedSessionCount !== this.endedSessionCount) return
    for (let left = detachedPerTurnMax; left > 0; left--) {
      const { done, value: queue } = queues.next()
      if (done === true) return
      if (queue.isAttached !== true && !this.subscribed.has(queue)) queue.detached()
    }
    inTurnWithRoom("queues.detach-idle", () => this.detachIdle(queues, endedSessionCount), this.ports.turns.time)
  }

  private connect(): void {
    if (this.isConnecting || this.isStopped) return
    this.isConnecting = true
    const failed = () => {
      this.isConnecting = false
    }
    this.ports.connect((stream) => {
      const session = new LinkSession(stream, this.ports.turns.time, this.ports.pressure, this)
      this.isConnecting = false
      this.session = session
      session.wire.control({ is: "hello", ...this.ports.hello, repeats: true })
      for (const waiting of this.calls.splice(0)) this.send(session, waiting)
      for (const queue of this.wanting) queue.attach(session)
      if (this.isStopped) session.wire.close("the shard group has left")
      return session.wire
    }, failed)
  }

  private reviewLater(): void {
    if (this.isReviewDue || this.isStopped) return
    this.isReviewDue = true
    this.ports.turns.time.after(this.nowMs() - this.sessionEndedAtMs < quickRetriesMs ? quickRetryMs : retryMs, () => {
      this.isReviewDue = false
      this.review(this.nowMs())
      if (this.wanting.size + this.calls.length === 0 && this.nowMs() >= this.resumesUntilMs) return
      const { session } = this
      if (session === undefined) this.connect()
      else {
        for (const queue of this.wanting) queue.attach(session)
        if ([...this.wanting].every(({ isOverdue }) => isOverdue === true))
          this.scheduleBacklog(thresholds.queuesAttachedInBackground)
      }
      this.reviewLater()
    })
  }

  private review(nowMs: number): void {
    const overdue = this.calls.filter(({ dueMs }) => dueMs <= nowMs)
    this.calls = this.calls.filter(({ dueMs }) => dueMs > nowMs)
    for (const { answered } of overdue) answered(undefined)
    const waitMsMax = this.ports.isMoving?.() === true ? movePatienceMs : patienceMs
    for (const queue of this.wanting) queue.review(nowMs, waitMsMax)
  }
}

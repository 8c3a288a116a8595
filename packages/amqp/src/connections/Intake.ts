/**
 * Decides when a connection's frames are taken. They wait while a method is being answered, while the work budget is spent, while the
 * virtual host applies a large change, and while a publisher is ahead of storage, its rate or an alarm.
 *
 * Invariant: while there is any reason to wait, the socket is paused and the splitter stops after the frame at hand.
 */
import type { RateLimiter } from "@effectmq/security/rates/core/RateLimiter"
import { waitForRate } from "@effectmq/security/rates/core/waitForRate"
import type { Connection } from "@effectmq/network/connections/Connection"
import { type ConnectionBudget, yieldUntil } from "@effectmq/network/budgets/ConnectionBudget"
import { containFault } from "@effectmq/network/clients/containFault"
import type { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import type { ConnectionContext, OpenedHost } from "./ConnectionContext.js"

/** One bit each. */
export const waitsFor = {
  answer: 1,
  alarm: 2,
  pressure: 4,
  rate: 8,
  topics: 16,
  turn: 32,
  drain: 64,
  host: 128,
  stop: 256,
  interceptor: 512,
  move: 1024
} as const

/** How often a waiting publisher checks whether storage has caught up. */
const storageWaitMs = 10
/** The same for the alarm of another node. */
const alarmWaitMs = 100
/** The same for a virtual host that is behind. All of its connections may be waiting. */
const hostWaitMs = 100

interface IntakeOwner {
  readonly output: Connection
  readonly budget: ConnectionBudget
  readonly context: ConnectionContext
  readonly opened: OpenedHost | undefined
  readonly isClosed: boolean
  receivedAtMs: number
  followAlarm(): void
  reviewRights(): void
  resumeStalled(): void
  onShutdown(): void
}

/** Splits received bytes into the frames of one protocol version. */
interface FrameSource {
  feed(chunk: Buffer): void
  resume(): void
  stop(): void
}

export class Intake {
  /** No interceptor wants messages without headers. The interceptors are asked again for each chunk. */
  isPipelineIdle = false
  private reasons = 0
  private isStopped = false
  private hasPublished = false
  /** The link to a node with an alarm, which it has published to. */
  private alarmed: WritePressure | undefined = undefined
  /** The server is stopping, and would drop the frames behind a publish that waits for long. */
  isStopping = false
  /** Finishes a publish that has waited for its interceptor, or for MQTT sessions to be rebuilt. */
  private decided: (() => void) | undefined = undefined

  constructor(
    private readonly owner: IntakeOwner,
    private readonly splitter: FrameSource,
    private readonly failed: (error: unknown) => void
  ) {}

  /** Whether it has read frames that it will take soon. */
  get isBusy(): boolean {
    return this.isStopped && (this.reasons & (waitsFor.alarm | waitsFor.drain)) === 0
  }

  waitsOnlyFor(reason: number): boolean {
    return this.reasons === reason
  }

  /** Passes the waiting frames to a connection that has ended, so that it counts the messages among them. */
  discard(): void {
    this.resume(this.reasons)
  }

  /** Without a chunk it goes on with what has waited. */
  take(chunk?: Buffer): void {
    const { owner, splitter } = this
    const { changes, counters, pressure } = owner.context
    changes.catchUp(owner)
    if (this.isHostCatchingUp) return this.holdForHost(chunk)
    const { published } = counters
    const load = owner.opened?.host.topicsLoad
    const givenBefore = load?.givenCount
    owner.receivedAtMs = owner.context.nowMs()
    this.isPipelineIdle = false
    load?.takeCongested?.()
    pressure.takeHigh()
    pressure.takeAlarmed()
    try {
      if (chunk === undefined) this.takeHeld()
      else splitter.feed(chunk)
    } catch (error) {
      this.failed(error)
    }
    const topic = load?.takeCongested?.()
    if (topic !== undefined || (load !== undefined && load.givenCount !== givenBefore && load.isCongested()))
      this.waitForTopics(topic)
    const high = pressure.takeHigh()
    // Consumers go on: their acknowledgements make room.
    if (counters.published === published) return
    const alarmed = pressure.takeAlarmed()
    if (alarmed !== undefined && this.alarmed === undefined) this.waitForAlarm(alarmed)
    if (high === undefined) return
    this.pause(waitsFor.pressure)
    high.wait(() => owner.budget.yield(() => this.resume(waitsFor.pressure)))
  }

  private takeHeld(): void {
    const { decided } = this
    this.decided = undefined
    if (this.owner.opened !== undefined) decided?.()
    // The publish may have begun another wait.
    if (decided !== undefined && (this.reasons & waitsFor.interceptor) !== 0) this.isStopped = true
    else this.splitter.resume()
  }

  /** Holds back the later frames. `publish` runs before them, under the same flow control, unless the connection has ended. */
  awaitInterceptor<A>(decision: Promise<A>, publish: (decided: A) => void): void {
    this.pause(waitsFor.interceptor)
    yieldUntil(this.owner.budget, decision, (decided) => {
      this.decided = () => publish(decided)
      this.resume(waitsFor.interceptor)
    })
  }

  /** Why it may not publish: an alarm of this node, or of one that has its queues. */
  blockedBy(): string | undefined {
    const tenant = this.owner.opened?.tenant
    return this.owner.context.blockedBy(tenant) ?? this.alarmed?.alarmFor(tenant)
  }

  /** Called after each frame with the work that it caused. */
  charge(units: number): void {
    const { budget } = this.owner
    if (budget.charge(units) && (this.reasons & waitsFor.turn) === 0) {
      this.pause(waitsFor.turn)
      budget.yield(() => this.resume(waitsFor.turn))
    }
    if (this.reasons === 0) return
    this.isStopped = true
    this.splitter.stop()
  }

  /** Continues a method that has spent the budget: in a later turn, once storage has caught up. */
  later(task: () => void): void {
    const { budget, context } = this.owner
    const high = context.pressure.takeHigh()
    const proceed = (): void => (this.isHostCatchingUp ? void context.after(hostWaitMs, () => this.later(task)) : task())
    if (high === undefined) budget.yield(proceed)
    else high.wait(() => budget.yield(proceed))
  }

  pause(reason: number): void {
    this.reasons |= reason
    this.owner.output.pause(reason)
  }

  resume(reason: number): void {
    if ((this.reasons & reason) === 0) return
    this.reasons &= ~reason
    if (this.reasons === 0 && this.isStopped && !this.owner.isClosed) {
      this.isStopped = false
      this.takeWaiting()
    }
    // Only now: the frames that waited may have paused it again, and the peer's end must not overtake them.
    this.owner.output.resume(reason & ~this.reasons)
  }

  private takeWaiting(): void {
    const { context, output } = this.owner
    containFault(
      output,
      () => this.take(),
      (error) => context.log("warn", "a request of an AMQP client failed", { error })
    )
  }

  private get isHostCatchingUp(): boolean {
    return this.owner.opened?.host.router.gate.isCatchingUp === true
  }

  private holdForHost(chunk: Buffer | undefined): void {
    this.isStopped = true
    this.splitter.stop()
    if (chunk !== undefined) this.splitter.feed(chunk)
    if ((this.reasons & waitsFor.host) === 0) this.waitForHost()
  }

  private waitForHost(): void {
    const { owner } = this
    this.pause(waitsFor.host)
    owner.context.after(hostWaitMs, () => {
      if (!owner.isClosed && this.isHostCatchingUp) this.waitForHost()
      else owner.budget.yield(() => this.resume(waitsFor.host))
    })
  }

  private waitForAlarm(link: WritePressure): void {
    const { owner } = this
    if (owner.isClosed) return
    this.alarmed = link.alarm === undefined ? undefined : link
    if (this.alarmed !== undefined) owner.context.after(alarmWaitMs, () => this.waitForAlarm(link))
    owner.followAlarm()
  }

  /** What it published went to the tenant's topics, whose storage is behind. */
  private waitForTopics(topic: { isCongested?(): boolean } | undefined): void {
    const { owner } = this
    this.pause(waitsFor.topics)
    owner.context.after(storageWaitMs, () => {
      const isBehind = topic?.isCongested?.() === true || owner.opened?.host.topicsLoad?.isCongested() === true
      if (!owner.isClosed && isBehind) this.waitForTopics(topic)
      else this.resume(waitsFor.topics)
    })
  }

  /** A publisher must not escape its pause by connecting again, so its first message waits while the tenant is over its rate. */
  waitBeforeFirstPublish(): Promise<undefined> | undefined {
    if (this.hasPublished) return undefined
    this.hasPublished = true
    const rate = this.owner.opened?.account?.rate
    const waitMs = rate?.take(this.owner.receivedAtMs, 0, 0) ?? 0
    return rate === undefined || waitMs === 0 || this.isStopping ? undefined : this.waitAsPromise(rate, waitMs)
  }

  private waitAsPromise(rate: RateLimiter, waitMs: number): Promise<undefined> {
    return new Promise((resolve) => this.wait(rate, waitMs, () => resolve(undefined)))
  }

  /** Counts a message, and holds back the frames behind it if it exceeds a rate. Returns the reason if a quota refuses it. */
  admitPublish(bodyBytes: number, isPersistent: boolean): string | undefined {
    const { opened, receivedAtMs } = this.owner
    if (opened === undefined) return undefined
    const { account, rate } = opened
    const refusal = account?.sizeRefusal(bodyBytes) ?? account?.storageRefusal(isPersistent ? bodyBytes : 0)
    if (refusal !== undefined) return refusal
    account?.received(1, bodyBytes)
    if (rate === undefined || rate.unlimited) return undefined
    const waitMs = rate.take(receivedAtMs, 1, bodyBytes)
    if (waitMs > 0 && !this.isStopping) this.pauseForRate(rate, waitMs, account)
    return undefined
  }

  private pauseForRate(rate: RateLimiter, waitMs: number, account: OpenedHost["account"]): void {
    if (account !== undefined) account.counts.throttledPublishes++
    this.pause(waitsFor.rate)
    this.wait(rate, waitMs, () => this.resume(waitsFor.rate))
  }

  private wait(rate: RateLimiter, waitMs: number, done: () => void): void {
    waitForRate({ rate, time: this.owner.context, waitMs, isOver: () => this.isStopping || this.owner.isClosed }, done)
  }
}

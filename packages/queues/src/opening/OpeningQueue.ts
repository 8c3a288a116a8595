/**
 * Stands for a declared queue whose store is down or slow, or that is opened on demand, so that it keeps its name and its bindings. Once the queue is open, all is passed on.
 *
 * Until then consumers and messages wait. Each failed try refuses the messages whose publishers can be told; the others slow their connections.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import type { StorageError } from "@effectmq/storage/StorageError"
import type * as Effect from "effect/Effect"
import type { QueueMessage } from "../messages/QueueMessage.js"
import type {
  Consumer,
  ConsumeOptions,
  Delivery,
  GetCallback,
  Publisher,
  Queue,
  QueueCounts,
  QueueDeclaration,
  QueueTotals,
  Subscription
} from "../Queue.js"
import { purgeQueue } from "../Queue.js"
import { queueChanges } from "../scheduling/QueueChanges.js"
import type { QueueKind, QueueSettings } from "../QueueSettings.js"
import type { WritePressure } from "../scheduling/WritePressure.js"
import { Observers } from "../scheduling/Observers.js"

interface Held {
  readonly message: QueueMessage
  readonly publisher: Publisher | undefined
  readonly tag: number
}

interface Waiting {
  readonly consumer: Consumer
  readonly options: ConsumeOptions
  subscription?: Subscription | undefined
}

export interface OpeningQueuePorts {
  readonly time: Time
  readonly pressure: WritePressure
  readonly foreignTopic: string | undefined
  readonly ownTopic?: string | undefined
  /** Stops the tries and forgets what is stored. */
  readonly discard: Effect.Effect<void, StorageError>
  /** Asks for a queue that is opened on demand. `isAwaited` is true if a client waits for an answer. */
  want?(isAwaited: boolean): void
  /** The queue has been configured before it is open. */
  configured?(): void
}

/** A queue that is opened on demand counts as down only when it has been needed for so long, or a try has failed. */
const startMsMax = 8000

/** Stands for a consumer that has left. */
const formerConsumer: Consumer = { hasRoom: () => false, deliver: () => {}, cancelled: () => {} }

const costOf = (message: QueueMessage): number => message.sizeBytes + 512

const letGo = (pressure: WritePressure, held: ReadonlyArray<Held>, visit: (one: Held) => void): void => {
  held.forEach(visit)
  pressure.remove(held.reduce((sum, { message }) => sum + costOf(message), 0))
}

/** The work that waits until the queue is open. */
class Waiters {
  held: Array<Held> = []
  readonly consumers = new Set<Waiting>()
  readonly observers: Observers
  readonly adoptions: Array<Parameters<NonNullable<Queue["adopt"]>>> = []
  /** The last consumer that was cancelled. */
  cancelled: { readonly options: ConsumeOptions; readonly isLost: boolean | undefined } | undefined
  /** Until then, a queue that is opened on demand is expected to open soon. */
  startsUntilMs: number

  constructor({ time, want }: OpeningQueuePorts) {
    this.startsUntilMs = want === undefined ? Number.NEGATIVE_INFINITY : time.nowMs() + startMsMax
    this.observers = new Observers(time)
  }
}

const noCounts: QueueCounts = { ready: 0, unacknowledged: 0, consumers: 0, readyBytes: 0 }

export class OpeningQueue implements Queue {
  readonly name: string
  readonly kind: QueueKind
  settings: QueueSettings
  fault: string | undefined = "its store has not answered yet"
  private queue: Queue | undefined
  /** These two are dropped when the queue is open, because the stand-in lives as long as the queue does. */
  private ports: OpeningQueuePorts | undefined
  private waiters: Waiters | undefined

  constructor(declaration: QueueDeclaration, ports: OpeningQueuePorts) {
    this.name = declaration.name
    this.kind = declaration.kind
    this.settings = declaration.settings
    this.ports = ports
  }

  get foreignTopic(): string | undefined {
    return (this.queue ?? this.ports)?.foreignTopic
  }

  get ownTopic(): string | undefined {
    return (this.queue ?? this.ports)?.ownTopic
  }

  /** Only while the queue is not open. */
  private get unopened(): readonly [OpeningQueuePorts, Waiters] {
    const ports = this.ports as OpeningQueuePorts
    return [ports, (this.waiters ??= new Waiters(ports))]
  }

  /** Whether the queue is expected to open soon. Only while it is not open. */
  private get isStarting(): boolean {
    const [{ time }, { startsUntilMs }] = this.unopened
    return time.nowMs() < startsUntilMs
  }

  opened(queue: Queue): void {
    const { waiters } = this
    const { foreignTopic, pressure } = this.ports as OpeningQueuePorts
    this.queue = queue
    this.fault = this.ports = this.waiters = undefined
    queueChanges.count++
    queue.configure(this.settings)
    if (waiters === undefined) return
    // Somebody else has created a stream's topic meanwhile: those who wait were not checked for the rights to it.
    const isUnchecked = queue.foreignTopic !== undefined && foreignTopic === undefined
    // An auto-delete queue must learn that it has had a consumer.
    const { cancelled } = waiters
    if (cancelled !== undefined && this.kind === "classic")
      queue.consume(formerConsumer, cancelled.options)?.cancel(cancelled.isLost)
    for (const one of waiters.consumers) {
      if (isUnchecked) one.consumer.cancelled("deleted")
      else one.subscription = queue.consume(one.consumer, one.options)
    }
    waiters.consumers.clear()
    for (const adoption of waiters.adoptions) this.adopt(...adoption)
    letGo(pressure, waiters.held.splice(0), ({ message, publisher, tag }) =>
      isUnchecked ? publisher?.settled(tag, false, true) : queue.publish(message, publisher, tag)
    )
    waiters.observers.notify()
  }

  failed(fault: string): void {
    const [{ pressure }, waiters] = this.unopened
    this.fault = fault
    waiters.startsUntilMs = Number.NEGATIVE_INFINITY
    queueChanges.count++
    const refused = waiters.held.filter(({ publisher }) => publisher !== undefined)
    waiters.held = waiters.held.filter(({ publisher }) => publisher === undefined)
    letGo(pressure, refused, ({ publisher, tag }) => publisher?.settled(tag, false))
    waiters.observers.notify()
  }

  counts(): QueueCounts {
    return (
      this.queue?.counts() ?? (this.waiters === undefined ? noCounts : { ...noCounts, consumers: this.waiters.consumers.size })
    )
  }

  totals(): QueueTotals {
    return this.queue?.totals?.() ?? { published: 0, delivered: 0, acknowledged: 0, redelivered: 0 }
  }

  whenCurrent(callback: () => void): void {
    this.ports?.want?.(true)
    if (this.queue !== undefined) return this.whenOpenIsCurrent(callback)
    this.unopened[1].observers.add(0, () => this.whenOpenIsCurrent(callback), this.isStarting ? startMsMax : undefined)
  }

  private whenOpenIsCurrent(callback: () => void): void {
    if (this.queue?.whenCurrent === undefined) callback()
    else this.queue.whenCurrent(callback)
  }

  peek(...[countMax, callback]: Parameters<NonNullable<Queue["peek"]>>): void {
    if (this.queue?.peek === undefined) callback(undefined)
    else this.queue.peek(countMax, callback)
  }

  mqttFilter(): string | undefined {
    return this.queue?.mqttFilter?.()
  }

  publish(message: QueueMessage, publisher: Publisher | undefined, tag: number): void {
    if (this.queue !== undefined) return this.queue.publish(message, publisher, tag)
    const [ports, { held }] = this.unopened
    const { pressure, time } = ports
    // One message counts for each of its queues, so a large fan-out can exceed the limit before its publisher can be slowed.
    if (pressure.isOverrun && !this.isStarting) time.afterTick(() => publisher?.settled(tag, false))
    else {
      held.push({ message: message.compact(), publisher, tag })
      pressure.add(costOf(message))
    }
    pressure.touch()
    ports.want?.(false)
  }

  consume(consumer: Consumer, options: ConsumeOptions): Subscription | undefined {
    if (this.queue !== undefined) return this.queue.consume(consumer, options)
    const [ports, waiters] = this.unopened
    const { consumers } = waiters
    const [first] = consumers
    if (first !== undefined && (first.options.exclusive || options.exclusive)) return undefined
    const one: Waiting = { consumer, options }
    consumers.add(one)
    ports.want?.(false)
    const whenDrained = (callback: () => void) =>
      one.subscription?.whenDrained ? one.subscription.whenDrained(callback) : callback()
    return {
      resume: () => one.subscription?.resume(),
      whenDrained: (callback) =>
        this.queue === undefined && this.isStarting ? this.whenCurrent(() => whenDrained(callback)) : whenDrained(callback),
      cancel: (isLost) => {
        if (consumers.delete(one)) waiters.cancelled = { options, isLost }
        one.subscription?.cancel(isLost)
      }
    }
  }

  adopt(...[claims, active, done]: Parameters<NonNullable<Queue["adopt"]>>): void {
    if (this.queue?.adopt !== undefined) return this.queue.adopt(claims, active, done)
    if (this.queue !== undefined) return done(claims.map(() => "lost"))
    const [ports, { adoptions }] = this.unopened
    adoptions.push([claims, active, done])
    ports.want?.(false)
  }

  storeUnstored(delivery: Delivery): void {
    this.queue?.storeUnstored?.(delivery)
  }

  get(noAck: boolean, callback: GetCallback): void {
    if (this.queue === undefined) callback(undefined, false, undefined, 0)
    else this.queue.get(noAck, callback)
  }

  ack(delivery: Delivery): void {
    this.queue?.ack(delivery)
  }

  reject(delivery: Delivery): void {
    this.queue?.reject(delivery)
  }

  release(delivery: Delivery, failed: boolean, isCounted?: boolean): void {
    this.queue?.release(delivery, failed, isCounted)
  }

  recall(delivery: Delivery): boolean {
    return this.queue?.recall?.(delivery) === true
  }

  spare(durationMs: number): void {
    this.queue?.spare?.(durationMs)
  }

  whenSettled(callback: (isDurable: boolean) => void): void {
    if (this.queue === undefined) callback((this.waiters?.adoptions.length ?? 0) === 0)
    else this.queue.whenSettled(callback)
  }

  purge(): number {
    return this.queue?.purge() ?? 0
  }

  purgeThen(callback: (count: number | undefined) => void): void {
    if (this.queue !== undefined) purgeQueue(this.queue, callback)
    else this.whenCurrent(() => (this.queue === undefined ? callback(undefined) : purgeQueue(this.queue, callback)))
  }

  touch(expectsConsumer?: boolean): void {
    this.queue?.touch(expectsConsumer)
  }

  configure(settings: QueueSettings): void {
    this.settings = settings
    this.queue?.configure(settings)
    this.ports?.configured?.()
  }

  remove(): ReturnType<Queue["remove"]> {
    if (this.queue !== undefined) return this.queue.remove()
    const [ports, waiters] = this.unopened
    queueChanges.count++
    waiters.startsUntilMs = Number.NEGATIVE_INFINITY
    ports.time.afterTick(() => {
      letGo(ports.pressure, waiters.held.splice(0), ({ publisher, tag }) => publisher?.settled(tag, true))
      for (const { consumer } of waiters.consumers) consumer.cancelled("deleted")
      for (const [claims, , done] of waiters.adoptions.splice(0)) done(claims.map(() => "settled"))
      waiters.observers.notify()
    })
    return { ready: 0, done: ports.discard }
  }
}

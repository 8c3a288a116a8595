/**
 * Stands for a declared queue whose store is down or slow, so that it keeps its name and its bindings. Once the queue is open, all is passed on.
 *
 * Until then consumers and messages wait. Each failed try refuses the messages whose publishers can be told; the others slow their connections.
 */
import type { Time } from "../Time.js"
import type { StorageError } from "@effectmq/storage/StorageError"
import type * as Effect from "effect/Effect"
import type { QueueMessage } from "../QueueMessage.js"
import type {
  Consumer,
  ConsumeOptions,
  Delivery,
  GetCallback,
  Publisher,
  Queue,
  QueueCounts,
  QueueDeclaration,
  Subscription
} from "../Queue.js"
import type { QueueKind, QueueSettings } from "../QueueSettings.js"
import type { WritePressure } from "../WritePressure.js"
import { Observers } from "./Observers.js"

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
}

const costOf = (message: QueueMessage): number => message.sizeBytes + 512

export class OpeningQueue implements Queue {
  readonly name: string
  readonly kind: QueueKind
  settings: QueueSettings
  fault: string | undefined = "its store has not answered yet"
  private queue: Queue | undefined
  private held: Array<Held> = []
  private readonly waiting = new Set<Waiting>()
  private readonly observers: Observers

  constructor(
    declaration: QueueDeclaration,
    private readonly ports: OpeningQueuePorts
  ) {
    this.name = declaration.name
    this.kind = declaration.kind
    this.settings = declaration.settings
    this.observers = new Observers(ports.time)
  }

  get foreignTopic(): string | undefined {
    return (this.queue ?? this.ports).foreignTopic
  }

  get ownTopic(): string | undefined {
    return (this.queue ?? this.ports).ownTopic
  }

  opened(queue: Queue): void {
    this.queue = queue
    this.fault = undefined
    queue.configure(this.settings)
    // Somebody else has created a stream's topic meanwhile: those who wait were not checked for the rights to it.
    const isUnchecked = queue.foreignTopic !== undefined && this.ports.foreignTopic === undefined
    for (const one of this.waiting) {
      if (isUnchecked) one.consumer.cancelled("deleted")
      else one.subscription = queue.consume(one.consumer, one.options)
    }
    this.waiting.clear()
    this.letGo(this.held.splice(0), ({ message, publisher, tag }) =>
      isUnchecked ? publisher?.settled(tag, false, true) : queue.publish(message, publisher, tag)
    )
    this.observers.notify()
  }

  failed(fault: string): void {
    this.fault = fault
    const refused = this.held.filter(({ publisher }) => publisher !== undefined)
    this.held = this.held.filter(({ publisher }) => publisher === undefined)
    this.letGo(refused, ({ publisher, tag }) => publisher?.settled(tag, false))
    this.observers.notify()
  }

  private letGo(held: ReadonlyArray<Held>, visit: (one: Held) => void): void {
    held.forEach(visit)
    this.ports.pressure.remove(held.reduce((sum, { message }) => sum + costOf(message), 0))
  }

  counts(): QueueCounts {
    return this.queue?.counts() ?? { ready: 0, unacknowledged: 0, consumers: this.waiting.size, readyBytes: 0 }
  }

  whenCurrent(callback: () => void): void {
    if (this.queue === undefined) this.observers.add(0, callback)
    else if (this.queue.whenCurrent === undefined) callback()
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
    const { pressure, time } = this.ports
    if (pressure.isOverrun) time.afterTick(() => publisher?.settled(tag, false))
    else {
      this.held.push({ message: message.compact(), publisher, tag })
      pressure.add(costOf(message))
    }
    pressure.touch()
  }

  consume(consumer: Consumer, options: ConsumeOptions): Subscription | undefined {
    if (this.queue !== undefined) return this.queue.consume(consumer, options)
    const [first] = this.waiting
    if (first !== undefined && (first.options.exclusive || options.exclusive)) return undefined
    const one: Waiting = { consumer, options }
    this.waiting.add(one)
    return {
      resume: () => one.subscription?.resume(),
      whenDrained: (callback) => (one.subscription?.whenDrained ? one.subscription.whenDrained(callback) : callback()),
      cancel: (isLost) => {
        this.waiting.delete(one)
        one.subscription?.cancel(isLost)
      }
    }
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
    if (this.queue === undefined) callback(true)
    else this.queue.whenSettled(callback)
  }

  purge(): number {
    return this.queue?.purge() ?? 0
  }

  touch(expectsConsumer?: boolean): void {
    this.queue?.touch(expectsConsumer)
  }

  configure(settings: QueueSettings): void {
    this.settings = settings
    this.queue?.configure(settings)
  }

  remove(): ReturnType<Queue["remove"]> {
    if (this.queue !== undefined) return this.queue.remove()
    this.ports.time.afterTick(() => {
      this.letGo(this.held.splice(0), ({ publisher, tag }) => publisher?.settled(tag, true))
      for (const { consumer } of this.waiting) consumer.cancelled("deleted")
    })
    return { ready: 0, done: this.ports.discard }
  }
}

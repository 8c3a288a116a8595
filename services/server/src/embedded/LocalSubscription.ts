/**
 * A subscription of the program in which the broker runs: a bounded buffer that one reader empties.
 *
 * It does not read from the message log. A stalled reader would then fill the storage, and the broker would refuse unrelated publishers.
 */
import { filterError } from "@effectmq/messaging/topics/core/TopicFilter"
import type { Message } from "@effectmq/messaging/messages/Message"
import { copiedHeader, headersOfProperties } from "@effectmq/messaging/messages/MessageHeaders"
import type { RemoteCursor, RetainedCursor } from "@effectmq/messaging/retained/RetainedEntry"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import * as Data from "effect/Data"
import type { ReceivedMessage, SubscribeOptions, Subscription } from "../BrokerTypes.js"
import { listenTo } from "./listenTo.js"

export class SubscriptionFailed extends Data.TaggedError("SubscriptionFailed")<{
  /** `interrupted`: the shard group that served the subscription has left this node, or was cut off from the cluster. */
  readonly reason: "invalid" | "interrupted" | "overflow"
  readonly message: string
}> {}

/** An estimate of the memory of a buffered message beyond its `sizeBytes`. */
const overheadBytes = 400
const wireLimits = { lengthMax: 65_535, levelsMax: 65_535 }

const copyOf = ({ payload, properties, publisher, qos, topic }: Message, retain: boolean): ReceivedMessage => {
  // A buffer from Node's pool would keep more memory alive than is counted.
  const own = Buffer.allocUnsafeSlow(payload.length)
  payload.copy(own)
  const headers =
    properties === undefined ? [] : headersOfProperties(properties).map(({ name, value }) => copiedHeader(name, value))
  return { topic, payload: own, qos, retain, publisher, headers }
}

const problemOf = (filter: string, options: SubscribeOptions): string | undefined => {
  // Nobody would read the subscription, so it would pause its publishers.
  if (typeof options === "function") return "subscribe takes no callback; read its result with for await"
  const { bufferBytesMax = 1, whenSlow = "pause" } = options
  if (typeof filter !== "string") return "the filter must be a string"
  if (/^\$(share|queue|exclusive|replay)\//.test(filter)) return `only MQTT clients can subscribe to ${filter}`
  if (!(Number.isSafeInteger(bufferBytesMax) && bufferBytesMax > 0)) return "bufferBytesMax must be a positive integer"
  if (whenSlow !== "pause" && whenSlow !== "drop") return 'whenSlow must be "pause" or "drop"'
  return filterError(filter, wireLimits)
}

export const refusalOf = (filter: string, options: SubscribeOptions): SubscriptionFailed | undefined => {
  const message = problemOf(filter, options)
  return message === undefined ? undefined : new SubscriptionFailed({ reason: "invalid", message })
}

export class LocalSubscription implements Subscription {
  private buffered: Array<{ readonly message: ReceivedMessage; readonly bytes: number }> = []
  private bytes = 0
  private readonly bytesMax: number
  private state: "open" | "ending" | "closed" = "open"
  private failure: SubscriptionFailed | undefined
  private hasDropped = false
  private wake: (() => void) | undefined
  private readonly sinceMs: number
  private readonly unsubscribe: () => void
  private readonly reader: AsyncGenerator<ReceivedMessage, void>

  constructor(
    private readonly space: TenantSpace,
    private readonly filter: string,
    private readonly options: SubscribeOptions,
    /** It is called once, when the first message is dropped. */
    private readonly warn: (message: string) => void
  ) {
    this.bytesMax = options.bufferBytesMax ?? 64 * 1024 * 1024
    this.sinceMs = space.time.nowMs()
    this.unsubscribe = listenTo(space, filter, (message) => this.offer(message))
    this.reader = this.read(space.peers?.retained?.find(filter) ?? space.retained.find(filter))
    space.interruptionListeners.add(this.interrupt)
  }

  /** Resolves once all nodes know the subscription, or it has ended. Await it before reading. */
  async routed(): Promise<void> {
    let isRouted = false
    this.space.whenRouted(() => {
      isRouted = true
      this.wake?.()
    })
    while (!isRouted && this.state === "open") await this.woken()
  }

  /** Ends the subscription. In a cluster it fails, because other nodes still accept messages. */
  readonly interrupt = (beforeMs: number): void => {
    if (this.sinceMs > beforeMs) return
    const message = `the subscription to ${this.filter} has lost its shard group, and may have missed messages`
    if (this.space.peers !== undefined) this.failure ??= new SubscriptionFailed({ reason: "interrupted", message })
    this.end()
  }

  private woken(): Promise<void> {
    return new Promise((resolve) => (this.wake = resolve))
  }

  [Symbol.asyncIterator](): AsyncIterator<ReceivedMessage> {
    return {
      next: () => this.reader.next(),
      // A generator's own `return` would wait for the next message.
      return: () => {
        this.close()
        return this.reader.return()
      }
    }
  }

  isCongested(): boolean {
    return this.state === "open" && this.bytes >= this.bytesMax / 2
  }

  /** The reader still gets the buffered messages. */
  private end(): void {
    if (this.state !== "open") return
    this.state = "ending"
    this.unsubscribe()
    this.space.interruptionListeners.delete(this.interrupt)
    this.wake?.()
  }

  close(): void {
    this.end()
    this.state = "closed"
    this.buffered = []
    this.failure = undefined
  }

  private offer(message: Message): void {
    if (this.state !== "open" || this.failure !== undefined) return
    if (this.bytes >= this.bytesMax) return this.overflow()
    const bytes = message.sizeBytes + overheadBytes
    this.bytes += bytes
    if (this.buffered.push({ message: copyOf(message, this.options.retainAsPublished === true && message.retain), bytes }) === 1)
      this.wake?.()
    if (this.options.whenSlow !== "drop" && this.isCongested()) this.space.streams.noteCongested(message.publisher, this)
  }

  private overflow(): void {
    const message = `the unread messages of the subscription to ${this.filter} exceed its bufferBytesMax of ${this.bytesMax}`
    if (this.options.whenSlow === "drop") {
      if (!this.hasDropped) this.warn(`${message}, so messages are dropped`)
      this.hasDropped = true
      return
    }
    this.failure = new SubscriptionFailed({ reason: "overflow", message })
    // Routing is iterating over the subscribers now.
    queueMicrotask(() => this.end())
  }

  private async *read(retained: RetainedCursor | RemoteCursor): AsyncGenerator<ReceivedMessage, void> {
    const steps = new Steps("server.local-subscription")
    while (!retained.done && this.state !== "closed") {
      if ("wait" in retained && this.state !== "open") break
      if ("wait" in retained && retained.wait(() => this.wake?.())) {
        await this.woken()
        continue
      }
      const message = retained.next(1)?.message
      if (message !== undefined) yield copyOf(message, true)
      if (steps.isDue()) await steps.pause()
    }
    while (this.state === "open" || this.buffered.length > 0) {
      if (this.buffered.length === 0) await this.woken()
      const batch = this.buffered.reverse()
      this.buffered = []
      for (let next = batch.pop(); next !== undefined && this.state !== "closed"; next = batch.pop()) {
        this.bytes -= next.bytes
        yield next.message
        if (steps.isDue()) await steps.pause()
      }
    }
    if (this.failure !== undefined) throw this.failure
  }
}

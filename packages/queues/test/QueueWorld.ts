/**
 * What the tests of queues stand on: messages with a number, a host that writes down, a consumer that keeps what it gets.
 */
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import type { Buried } from "../src/messages/Death.js"
import { QueueMemory } from "../src/scheduling/QueueMemory.js"
import type { MessageFormats } from "../src/MessageFormats.js"
import { MessageQueue } from "../src/MessageQueue.js"
import type {
  Consumer,
  ConsumeOptions,
  DeadLetter,
  Delivery,
  Publisher,
  Queue,
  QueueDeclaration,
  QueueHost
} from "../src/Queue.js"
import { frameLeadBytes, frameTailBytes, QueueMessage } from "../src/messages/QueueMessage.js"
import { plainSettings, type QueueSettings } from "../src/QueueSettings.js"
import { noStorage, type QueueStorage } from "../src/QueueStorage.js"
import { Turns } from "../src/scheduling/Turns.js"

export interface MessageOptions {
  readonly priority?: number
  readonly expirationMs?: number
  readonly persistent?: boolean
  readonly routingKey?: string
  readonly bodySize?: number
}

export const messageOf = (id: number, options: MessageOptions = {}): QueueMessage => {
  const { priority = -1, expirationMs = -1, persistent = true, routingKey = "key", bodySize = 8 } = options
  // Framed, as most messages are. The engine does not look into the frames.
  const propertiesEnd = frameLeadBytes + 2
  const bodyStart = propertiesEnd + 8
  const bodyEnd = bodyStart + Math.max(8, bodySize)
  const bytes = Buffer.alloc(bodyEnd + frameTailBytes)
  bytes.writeDoubleBE(id, bodyStart)
  return new QueueMessage(
    "source",
    routingKey,
    bytes,
    frameLeadBytes,
    propertiesEnd,
    bodyStart,
    bodyEnd,
    true,
    persistent,
    priority,
    expirationMs,
    0
  )
}

const deathsOf = (message: QueueMessage): Buried["deaths"] => (message.hasDied ? JSON.parse(String(message.properties)) : [])

/** The properties of a dead letter are its deaths as JSON, and those of a redelivery are its counts as text. */
export const plainFormats: MessageFormats = {
  bury: (message, { deadLetterExchange, queue, reason, routingKey = message.routingKey }) => {
    const deaths = [{ queue, reason }, ...deathsOf(message)]
    const letter = message.withProperties(Buffer.from(JSON.stringify(deaths)), deadLetterExchange, routingKey, -1)
    letter.hasDied = true
    return { message: letter, routingKeys: [routingKey], deaths }
  },
  redelivered: (message, { deliveryCount, failures }) =>
    message.withProperties(Buffer.from(`delivery ${deliveryCount}, failures ${failures}`), message.exchange, message.routingKey),
  streamWriter: () => ({ append: (builder, { body }, atMs) => builder.append(atMs, "", body), forget: () => {} }),
  streamMessageAt: ({ value }) => value && messageOf(value.readDoubleBE())
}

export const idOf = (message: QueueMessage): number => message.body.readDoubleBE()

export class TestConsumer implements Consumer {
  readonly messages: Array<QueueMessage> = []
  readonly ids: Array<number> = []
  readonly redelivered: Array<number> = []
  readonly deliveryById = new Map<number, Delivery>()
  readonly ended: Array<string> = []
  room = Number.POSITIVE_INFINITY

  hasRoom(): boolean {
    return this.room > 0
  }

  deliver(message: QueueMessage, redelivered: boolean, delivery: Delivery | undefined): void {
    const id = idOf(message)
    this.room--
    this.messages.push(message)
    this.ids.push(id)
    if (redelivered) this.redelivered.push(id)
    if (delivery !== undefined) this.deliveryById.set(id, delivery)
  }

  cancelled(reason: "deleted" | "timeout"): void {
    this.ended.push(reason)
  }

  /** Takes out what it holds of a message. */
  take(id: number): Delivery {
    const delivery = this.deliveryById.get(id) as Delivery
    this.deliveryById.delete(id)
    return delivery
  }
}

export const plainConsume: ConsumeOptions = { noAck: false, exclusive: false, prefetch: 0, priority: 0 }

export class QueueWorld implements QueueHost, Publisher {
  readonly time = new ManualTime()
  readonly turns = new Turns(this.time)
  readonly letters: Array<DeadLetter> = []
  readonly endedQueues: Array<string> = []
  readonly accepted: Array<number> = []
  readonly refused: Array<number> = []
  isRestoring = false
  /** What becomes of dead letters. */
  onLetter: (letter: DeadLetter, publisher: Publisher | undefined, tag: number) => void = (_letter, publisher, tag) =>
    publisher?.settled(tag, true)

  queue(
    settings: Partial<QueueSettings> = {},
    declaration: Partial<QueueDeclaration> = {},
    storage: QueueStorage = noStorage
  ): MessageQueue {
    return new MessageQueue(
      {
        name: "q",
        kind: "classic",
        durable: true,
        autoDelete: false,
        ...declaration,
        settings: { ...plainSettings, ...settings }
      },
      this,
      this.turns,
      new QueueMemory(),
      storage,
      plainFormats
    )
  }

  deadLetter(letter: DeadLetter, publisher: Publisher | undefined, tag: number): void {
    this.letters.push(letter)
    this.onLetter(letter, publisher, tag)
  }

  ended(queue: Queue): void {
    this.endedQueues.push(queue.name)
    queue.remove()
  }

  /** Of the last death. */
  reasonOf(message: QueueMessage): string | undefined {
    return deathsOf(message)[0]?.reason
  }

  settled(tag: number, accepted: boolean): void {
    ;(accepted ? this.accepted : this.refused).push(tag)
  }
}

/**
 * Queues with the formats of AMQP: messages with a number, a host that writes down, a consumer that keeps what it gets.
 */
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { type AmqpMessage, framedMessage } from "../src/messages/AmqpMessage.js"
import { writeProperties } from "../src/codec/ContentHeader.js"
import type { FieldTable } from "../src/codec/FieldTable.js"
import { QueueMemory } from "@effectmq/queues/scheduling/QueueMemory"
import { MessageQueue } from "../src/queue/MessageQueue.js"
import type {
  Consumer,
  ConsumeOptions,
  DeadLetter,
  Delivery,
  Publisher,
  Queue,
  QueueDeclaration,
  QueueHost
} from "@effectmq/queues/Queue"
import { plainSettings, type QueueSettings } from "@effectmq/queues/QueueSettings"
import { noStorage, type QueueStorage } from "@effectmq/queues/QueueStorage"
import { Turns } from "@effectmq/queues/scheduling/Turns"

export interface MessageOptions {
  readonly priority?: number
  readonly expirationMs?: number
  readonly persistent?: boolean
  readonly routingKey?: string
  readonly bodySize?: number
  readonly headers?: FieldTable
}

export const messageOf = (id: number, options: MessageOptions = {}): AmqpMessage => {
  const { priority = -1, expirationMs = -1, persistent = true, routingKey = "key", bodySize = 8 } = options
  const body = Buffer.alloc(Math.max(8, bodySize))
  body.writeDoubleBE(id)
  const properties = writeProperties({
    deliveryMode: persistent ? 2 : 1,
    expiration: expirationMs === -1 ? undefined : String(expirationMs),
    headers: options.headers
  })
  return framedMessage("source", routingKey, properties, body, { persistent, priority, expirationMs, publishedAtMs: 0 })
}

export const idOf = (message: AmqpMessage): number => message.body.readDoubleBE()

export class TestConsumer implements Consumer {
  readonly messages: Array<AmqpMessage> = []
  readonly ids: Array<number> = []
  readonly redelivered: Array<number> = []
  readonly deliveryById = new Map<number, Delivery>()
  readonly ended: Array<string> = []
  room = Number.POSITIVE_INFINITY

  hasRoom(): boolean {
    return this.room > 0
  }

  deliver(message: AmqpMessage, redelivered: boolean, delivery: Delivery | undefined): void {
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
      storage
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

  settled(tag: number, accepted: boolean): void {
    ;(accepted ? this.accepted : this.refused).push(tag)
  }
}

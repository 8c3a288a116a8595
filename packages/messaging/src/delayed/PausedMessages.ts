/**
 * The due delayed messages that stay in their store because their receivers are behind.
 *
 * Invariant: a message does not overtake a paused one of the same publisher or of the same topic.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import type { Message } from "../messages/Message.js"
import { addTo } from "../collections/addTo.js"

export interface Pause {
  isCongested(): boolean
  /** Whether the message is for the receivers that are behind. Without this function, every message is. */
  affects?(message: Message): boolean
}

interface Paused {
  readonly id: string
  readonly publisher: string
  readonly topic: string
}

export class PausedMessages {
  private readonly queue = new Fifo<Paused>()
  private readonly countsByPublisher = new LargeMap<string, number>()
  private readonly countsByTopic = new LargeMap<string, number>()

  get isEmpty(): boolean {
    return this.queue.size === 0
  }

  /** Adds the message if it has to wait, and returns whether it has to. */
  holds(id: string, message: Message, pause: Pause): boolean {
    const { publisher, topic } = message
    const wouldOvertake = this.countsByPublisher.has(publisher) || this.countsByTopic.has(topic)
    if (!wouldOvertake && pause.affects?.(message) === false) return false
    this.queue.push({ id, publisher, topic })
    this.count(message, 1)
    return true
  }

  /** Removes the oldest message and returns its id. */
  shift(): string | undefined {
    const first = this.queue.shift()
    if (first !== undefined) this.count(first, -1)
    return first?.id
  }

  private count({ publisher, topic }: Omit<Paused, "id">, by: number): void {
    addTo(this.countsByPublisher, publisher, by)
    addTo(this.countsByTopic, topic, by)
  }
}

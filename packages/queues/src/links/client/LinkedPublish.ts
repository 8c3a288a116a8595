/**
 * A publish to a queue in another shard group, from its first attempt until its answer.
 */
import { NumberedSource } from "@effectmq/eventsource/deduplication/NumberedSource"
import type { Publisher } from "../../Queue.js"
import type { QueueMessage } from "../../messages/QueueMessage.js"

export interface PublishingQueue {
  /** The link has ended before the answer. */
  repeat(publish: LinkedPublish): void
  answer(publish: LinkedPublish, isAccepted: boolean, isByRule: boolean): void
}

export class LinkedPublish {
  /** The number in its source id, which the first attempt assigns. */
  number = -1
  isRepeat = false
  /** Its share of the write pressure while it is in flight, and 0 otherwise. */
  bytes = 0

  constructor(
    readonly queue: PublishingQueue,
    /** Undefined once it is answered. */
    public message: QueueMessage | undefined,
    readonly publisher: Publisher | undefined,
    readonly tag: number
  ) {}
}

/** The source ids of one link. They continue across its sessions. */
export class PublishIds extends NumberedSource {
  nextNumber = 0
  /** Publishes of earlier sessions that have no answer yet. No id is released while there are any. */
  repeatCount = 0
}

/** Recognises a message that goes to several queues in a row, so that its bytes are sent and counted once. */
export class FanOut {
  private last: QueueMessage | undefined = undefined

  isCopy(message: QueueMessage): boolean {
    const { last } = this
    if (last === undefined) queueMicrotask(this.forget)
    this.last = message
    return last === message
  }

  readonly forget = (): void => {
    this.last = undefined
  }
}

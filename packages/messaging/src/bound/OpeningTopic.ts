/**
 * A bound topic whose shards are not open yet. Publishes wait for the first try to open them; once that has failed they are refused.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import type { StreamBinding } from "../routing/core/StreamBinding.js"
import type { Message } from "../messages/Message.js"
import type { PendingPublish } from "../routing/Publish.js"

const waitingBytesMax = 64 * 1024 * 1024
/** About what a waiting message costs beside its size. */
const messageBytes = 512

export class OpeningTopic {
  private readonly waiting: Array<readonly [Message, PendingPublish | undefined]> = []
  private waitingBytes = 0
  private error: StorageError | undefined
  /** QoS 0 messages that were not stored. */
  failedCount = 0

  /** `binding` changes with the topic's filter. */
  constructor(public binding: StreamBinding) {}

  /** `publish.done` follows where one is given. */
  append(message: Message, publish: PendingPublish | undefined): void {
    if (this.waitingBytes > waitingBytesMax) {
      this.error ??= definiteError({
        reason: "full",
        message: `too many messages are waiting for topic ${this.binding.topic} to open`
      })
    }
    if (this.error === undefined) {
      this.waiting.push([message.compact(), publish])
      this.waitingBytes += message.sizeBytes + messageBytes
    } else if (publish === undefined) this.failedCount++
    else publish.done(this.error)
  }

  get hasWaiting(): boolean {
    return this.waiting.length > 0
  }

  failed(error: StorageError): void {
    this.error = error
    for (const [message, publish] of this.takeWaiting()) this.append(message, publish)
  }

  takeWaiting(): ReadonlyArray<readonly [Message, PendingPublish | undefined]> {
    return this.waiting.splice(0)
  }
}

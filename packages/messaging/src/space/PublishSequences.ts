/**
 * Keeps the retries of one publisher on one topic in order [MQTT-4.6.0-6].
 *
 * Invariant: once one place has failed to store a publish, the later ones of its sequence fail too, until all of them have ended.
 * They would otherwise overtake its retry.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import type { PendingPublish } from "../routing/Publish.js"

interface Sequence {
  /** In the order of publishing. */
  readonly healthy: Set<PendingPublish>
  readonly failing: Map<PendingPublish, StorageError>
}

/** No topic contains a null character. */
const keyOf = ({ message }: PendingPublish): string => `${message.topic}\0${message.publisher}`

export class PublishSequences {
  private readonly sequencesByKey = new Map<string, Sequence>()

  /** Returns an error if the publish must fail at once. Otherwise, `leave` must follow. */
  enter(publish: PendingPublish): StorageError | undefined {
    const key = keyOf(publish)
    const sequence: Sequence = this.sequencesByKey.get(key) ?? { healthy: new Set(), failing: new Map() }
    if (sequence.failing.size > 0) return sequence.failing.values().next().value
    sequence.healthy.add(publish)
    this.sequencesByKey.set(key, sequence)
    return undefined
  }

  fail(publish: PendingPublish, error: StorageError): void {
    const sequence = this.sequencesByKey.get(keyOf(publish))
    if (sequence?.healthy.has(publish) !== true) return
    let isReached = false
    for (const one of sequence.healthy) {
      isReached ||= one === publish
      if (!isReached) continue
      sequence.healthy.delete(one)
      sequence.failing.set(one, error)
    }
  }

  /** Returns an error if the publish must fail. */
  leave(publish: PendingPublish): StorageError | undefined {
    if (this.sequencesByKey.size === 0) return undefined
    const key = keyOf(publish)
    const sequence = this.sequencesByKey.get(key)
    if (sequence === undefined) return undefined
    const error = sequence.failing.get(publish)
    sequence.failing.delete(publish)
    sequence.healthy.delete(publish)
    if (sequence.healthy.size + sequence.failing.size === 0) this.sequencesByKey.delete(key)
    return error
  }
}

/**
 * A binding sends the messages of an MQTT filter to a stored topic, or to another protocol that stores them itself.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import type { Message } from "../../messages/Message.js"

export interface PendingTake {
  /** Its publisher cannot be refused any more: the taker retries what it fails to store, and reports only refusals by a rule. */
  readonly isAccepted?: boolean
  /** It is accepted and stored nowhere else: the taker keeps it for a queue that is full. */
  readonly isOnlyCopy?: boolean
  /** A will has no publisher to refuse, so the taker keeps the message for a queue that is full. After a failure it is published again. */
  readonly isWill?: boolean
  /** The record of a bound topic from which the message was read. */
  readonly record?: { readonly topic: string; readonly partition: number; readonly offset: number } | undefined
  /** Before `done`: a destination does not accept such a payload. A publisher that can be told is; trying again is of no use. */
  refused?(reason: string): void
  done(error: StorageError | undefined): void
}

/** Another protocol that stores what it gets itself. */
export interface MessageTaker {
  /** Every node has it: it gets a message once, where that enters the cluster, and needs no hold at a start. */
  readonly isOnEveryNode?: boolean
  /** Called inside `publish`; `pending.done` must follow, where one is given, once the message is as durable as it will be. */
  take(message: Message, pending: PendingTake | undefined): void
}

/** A stored topic that takes in what is published to its MQTT filter. */
export interface StreamBinding {
  readonly topic: string
  readonly filter: string
  /** The filter stands for a binding key of AMQP, so it also matches topics that have a dot in place of a slash. */
  readonly isByKey?: boolean
  /** Where another protocol takes the messages into what it stores itself: `topic` is then only a name for it. */
  readonly taker?: MessageTaker
}

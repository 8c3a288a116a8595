/**
 * A queue as a channel sees it.
 *
 * Invariants
 * - Messages, receipts and cancellations come at the end of the tick (`Time.afterTick`), never within a call that a channel makes: what
 *   a channel answers in its turn (consume-ok, basic.return) goes out before them, and nothing comes after `cancel`.
 * - Every message published with a publisher gets one receipt, whatever happens.
 * - A delivery is settled once, by one of `ack`, `reject` and `release`; a second time has no effect. After `cancel` what a
 *   consumer holds stays its channel's, who settles it or releases it when it closes.
 * - There is no promise, closure or effect per message.
 */
import type { LinkedConsumeOptions, LinkedQueueState, QueueDeclaration } from "@effectmq/schemas/rpc/QueueLink"
import type { StorageError } from "@effectmq/storage/StorageError"
import type * as Effect from "effect/Effect"
import type { QueueMessage } from "./messages/QueueMessage.js"
import type { QueueKind, QueueSettings } from "./QueueSettings.js"

export type { QueueDeclaration }

/** Who wants to know what became of what it published: a channel in confirm mode, a transaction, a queue with dead letters. */
export interface Publisher {
  /**
   * The queue has the message as durably as it promises, or refuses it. `tag` is as given to `publish`.
   *
   * @param isByRule the refusal is by a rule of the queue, such as its length limit, and no failure of the disk
   */
  settled(tag: number, accepted: boolean, isByRule?: boolean): void
}

/** A message that a consumer or a get holds. It is the queue's: the channel keeps it beside its delivery tag and gives it back. */
export interface Delivery {
  /** How often it was given out before, as far as is known; above 0 it is `redelivered`. */
  readonly deliveryCount: number
  /** How often it came back because something went wrong. */
  readonly failures?: number
  /** The offset of its record; -1 if the message is only in memory. */
  readonly offset?: number
  /** With the offset, the priority of its lane and its arrival time identify the message for the queue's next owner. */
  readonly lane?: number
  readonly arrivedAtMs?: number
  /** It was given up, and its dead letter has not been stored yet. */
  readonly isDying?: boolean
  /** Its queue is elsewhere, and no longer holds it for its consumer. Settling it has no effect, and the message comes again. */
  readonly isLost?: boolean
}

/** A delivery that an earlier owner of the queue has made. */
export interface DeliveryClaim
  extends Required<Pick<Delivery, "deliveryCount" | "failures" | "offset" | "lane" | "arrivedAtMs">> {
  /** Undefined for a get, and for a consumer that has been cancelled. */
  readonly consumer: Consumer | undefined
}

/** `settled`: an earlier owner has stored its settlement. `lost`: the store does not have that message. */
export type Adopted = Delivery | "settled" | "lost"

/** One basic.consume of a channel. */
export interface Consumer {
  /** Whether channel and connection can take another message; where it said no, the channel calls `Subscription.resume` later. */
  hasRoom(): boolean
  /** How many more it can take, where its protocol counts them: a queue elsewhere sends no more. `Subscription.resume` follows each change but by a delivery. */
  creditLeft?(): number
  /** `delivery` is undefined where the consumer does not acknowledge. */
  deliver(message: QueueMessage, redelivered: boolean, delivery: Delivery | undefined): void
  /**
   * The queue has ended the subscription: it was deleted, or the consumer kept a message for too long. In the second case what it holds
   * is ready again.
   */
  cancelled(reason: "deleted" | "timeout"): void
}

/** Where a consumer of a stream begins: first, last (the newest batch), next, an offset, or a time. */
export type StreamStart = NonNullable<ConsumeOptions["start"]>

/** Which messages of a stream a consumer wants, by their header `x-stream-filter-value`. */
export interface StreamFilter {
  readonly values: ReadonlySet<string>
  /** Those without the header too. */
  readonly matchesUnfiltered: boolean
}

export interface ConsumeOptions extends Omit<LinkedConsumeOptions, "filter"> {
  /** Streams only; all messages where it is missing. */
  readonly filter?: StreamFilter | undefined
}

export interface Subscription {
  /** Of a queue elsewhere: calls back, before any delivery, with whether it has taken the consumer. */
  whenAccepted?(callback: (isAccepted: boolean) => void): void
  /** Calls back when the queue has nothing more for the consumer now, or the consumer has no room. */
  whenDrained?(callback: () => void): void
  /** Of a stream: the offset of the next record that it gets, where that is known. */
  readonly position?: number | undefined
  /** The consumer has room again. */
  resume(): void
  /** Nothing is delivered from now on. `isLost`: the consumer's connection has broken, perhaps some time ago. */
  cancel(isLost?: boolean): void
}

/** What basic.get found. `left` is what is ready behind it. */
export type GetCallback = (
  message: QueueMessage | undefined,
  redelivered: boolean,
  delivery: Delivery | undefined,
  left: number
) => void

export interface PeekedMessage {
  readonly message: QueueMessage
  readonly isRedelivered: boolean
}

export type QueueCounts = LinkedQueueState["counts"]

/** Messages since the queue was opened. */
export type QueueTotals = NonNullable<LinkedQueueState["totals"]>

/** A topic that a stream uses and that was not made for it. Clients need the rights to it that a Kafka client needs. */
export interface ForeignTopic {
  readonly name: string
  readonly mqttFilter?: string | undefined
}

export interface Queue {
  readonly name: string
  readonly kind: QueueKind
  readonly settings: QueueSettings
  /** Of a stream that has a `ForeignTopic`: its name. */
  readonly foreignTopic?: string | undefined
  /** Why its store could not be opened yet. Until then it is not known what the queue holds. */
  readonly fault?: string | undefined
  /** Of a stream whose topic was created for it: the name of that. */
  readonly ownTopic?: string | undefined
  /** The bytes of the messages that it holds in memory. */
  readonly memoryBytes?: number
  counts(): QueueCounts
  totals?(): QueueTotals
  /** Calls back, perhaps at once, when limits, expiry and consumers have acted on all that the queue was given; after a second at the latest. */
  whenCurrent?(callback: () => void): void
  /** A remote queue implements the function `whenConfirmed` here, with a proof by its own shard group. */
  whenConfirmed?(callback: () => void): void
  /** Of a stream whose topic is bound to one: its consumers must be allowed to subscribe to this MQTT filter. */
  mqttFilter?(): string | undefined
  /** Puts a message at its end. `publisher` undefined: nobody wants to know. */
  publish(message: QueueMessage, publisher: Publisher | undefined, tag: number): void
  /** undefined where another consumer has the queue for itself, or this one wants it so and there are others. */
  consume(consumer: Consumer, options: ConsumeOptions): Subscription | undefined
  /**
   * Holds the claimed messages for their consumers again, before anything else is delivered. The consumers must have subscribed, and no two
   * claims may name the same message. `active` becomes the single active consumer. The results are in the order of the claims.
   */
  adopt?(
    claims: ReadonlyArray<DeliveryClaim>,
    active: Consumer | undefined,
    done: (results: ReadonlyArray<Adopted>) => void
  ): void
  /** Before a planned move: writes a released or dying message that is only in memory, which gives the delivery an offset. */
  storeUnstored?(delivery: Delivery): void
  /** Takes the next message. The answer may come at once, and comes later where the message has to be read. */
  get(noAck: boolean, callback: GetCallback): void
  /** Shows the next ready messages and changes nothing. undefined: the queue is out of reach. Absent for a stream. */
  peek?(countMax: number, callback: (messages: ReadonlyArray<PeekedMessage> | undefined) => void): void
  /** The message is done. */
  ack(delivery: Delivery): void
  /** The message is given up: it becomes a dead letter where the queue has an exchange for them. */
  reject(delivery: Delivery): void
  /**
   * The message goes back to its old place. A failure counts towards the delivery limit. With `isCounted` a release does so too, but
   * consumers do not see it among the failures, and a restart forgets it.
   */
  release(delivery: Delivery, failed: boolean, isCounted?: boolean): void
  /**
   * The message goes back as if it had not been given out: its consumer never got it. False where the queue cannot do that.
   * If another consumer has had a later message meanwhile, it is marked as redelivered, because only redeliveries may arrive out of order.
   * Recall the newest message first.
   */
  recall?(delivery: Delivery): boolean
  /** For so long it does not end for lack of consumers: they are expected back. */
  spare?(durationMs: number): void
  /** Calls back when a restart would know all that was settled before, or false where the disk fails: for tx.commit. */
  whenSettled(callback: (isDurable: boolean) => void): void
  /** Drops what is ready; answers how many there were. */
  purge(): number
  /** As `purgeQueue`, for a queue that may have to wait. */
  purgeThen?(callback: (count: number | undefined) => void): void
  /**
   * Declared again, or looked at: its time without use begins anew. With `expectsConsumer`, the loss of its last consumer does not end it
   * for a few seconds, because the declaring client may be that consumer on a new connection.
   */
  touch(expectsConsumer?: boolean): void
  /** A policy has changed. */
  configure(settings: QueueSettings): void
  /**
   * Ends the queue: consumers are cancelled, publishes on their way accepted, and its contents forgotten when the effect is done. The
   * queue takes nothing from the call of `remove` on; the effect must be run. Answers how many were ready.
   */
  remove(): { readonly ready: number; readonly done: Effect.Effect<void, StorageError> }
}

/** Drops what is ready, and answers how many there were; undefined: the queue is out of reach. */
export const purgeQueue = (queue: Queue, callback: (count: number | undefined) => void): void =>
  queue.purgeThen === undefined ? callback(queue.purge()) : queue.purgeThen(callback)

/**
 * As `Queue.whenCurrent`, after a proof that the queue has no newer owner. `whenOwned` gives that proof for the queues of the caller's
 * shard group, and is absent where no other node can take them over.
 */
export const whenConfirmed = (
  queue: Queue,
  whenOwned: ((callback: () => void) => void) | undefined,
  callback: () => void
): void => {
  const whenCurrent = () => (queue.whenCurrent === undefined ? callback() : queue.whenCurrent(callback))
  if (queue.whenConfirmed !== undefined) queue.whenConfirmed(callback)
  else if (whenOwned === undefined) whenCurrent()
  else whenOwned(whenCurrent)
}

/** How far a message has come that is tried again until all have it. */
export interface Progress {
  /** `topics`: the subscribers of other protocols. */
  readonly reached: Set<Queue | "topics">
  /** In the last try somebody could not store it. A queue that is only full does not count. */
  hasFailed: boolean
}

/** A message on its way out of a queue that has an exchange for dead letters. `x-death` is written, `expiration` taken off. */
export interface DeadLetter {
  /** `exchange` is the one for dead letters, `routingKey` the first of the keys. */
  readonly message: QueueMessage
  readonly routingKeys: ReadonlyArray<string>
  /** Of a letter that is sent at least once: the same at each try. */
  readonly progress?: Progress | undefined
  /** Of a letter that its queue may try again: whether earlier ones are still unanswered. */
  readonly follows?: boolean | undefined
  /** It is tried again only after a failure, not where a queue is full or missing. */
  readonly isAtMostOnce?: boolean
  /** The queues for which `mayEnter` is false. */
  readonly barred?: ReadonlyArray<string>
  /** False for a queue in which the message has died already without anybody rejecting it: it would go round for ever. */
  mayEnter(queueName: string): boolean
}

/** What a queue needs of the virtual host that it is in. Called at the end of a tick. */
export interface QueueHost {
  /** Tells the queue from earlier ones of its name. Only queues that are placed in a shard group have one. */
  readonly queueId?: string
  /** Its queues and bindings are not all there yet, so nothing may expire. The host calls `Queue.configure` when they are. */
  readonly isRestoring?: boolean
  /** Dead letters may go to another shard group, which fails apart, or to receivers that are behind: each stays in its queue until it is answered. */
  readonly confirmsDeadLetters?: boolean
  /**
   * Routes a dead letter. The publisher, where there is one, is told once all queues that it came to have it: true, or false where one
   * refused, or there was no exchange or no queue. Without one, what has nowhere to go is dropped.
   */
  deadLetter(letter: DeadLetter, publisher: Publisher | undefined, tag: number): void
  /** The queue has come to its end: its last consumer left (`auto-delete`), or nobody used it (`expires`). The host removes it. */
  ended(queue: Queue): void
}

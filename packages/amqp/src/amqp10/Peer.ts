/**
 * What sessions and links need of their connection, and of each other.
 */
import type { ByteWriter } from "@effectmq/bytes/ByteWriter"
import type { Connection } from "@effectmq/network/connections/Connection"
import type { Delivery } from "@effectmq/queues/Queue"
import type { ConnectionContext } from "../connections/ConnectionContext.js"
import type { TransactionConnection } from "../amqp091/Transaction.js"
import type { HostClient } from "../connections/HostClient.js"
import type { Intake } from "../connections/Intake.js"
import type { Amqp10Error } from "../codec/amqp10/Amqp10Error.js"
import type { Composite, FieldsOf } from "../codec/amqp10/Composite.js"
import type { Value } from "../codec/amqp10/Value.js"
import type { OpenTransaction, Sender, Sent } from "./OpenTransaction.js"

export interface Amqp10Context extends ConnectionContext {
  /** Nobody has configured authentication, so every client is let in. */
  isOpen(): boolean
}

export const nodeNameOf = ({ options }: ConnectionContext): string => options.nodeName ?? "effectmq"

export interface Peer extends TransactionConnection {
  readonly intake: Pick<Intake, "admitPublish" | "waitBeforeFirstPublish" | "awaitInterceptor" | "isStopping" | "later">
  readonly output: Connection
  readonly context: Amqp10Context
  /** The largest frame that the client takes. */
  readonly frameMax: number
  /** When the newest chunk came, wall-clock ms. */
  readonly receivedAtMs: number
  /** Grows when what the client may do may have changed. */
  readonly rightsEpoch: number
  /** Publishers get no credit. */
  readonly isAlarmed: boolean
  readonly transactionsById: Map<string, OpenTransaction>
  linkCount: number
  streamLinkCount: number
  unsettledCount: number
  readonly unsettledMax: number
  send(channel: number, performative: Value): void
  /** What was written leaves right after this turn of a queue. */
  flushSoon(): void
  /** Frames wait from now on, until `release` was called as often. */
  readonly hasSentClose: boolean
  hold(): void
  release(): void
  logError(error: Amqp10Error): void
  reviewRights(): void
}

export interface Link {
  /** The client's, which the broker uses too. */
  readonly handle: number
  readonly isEnded: boolean
  /** Of a link that sends: the count of all deliveries of the node at its last one. */
  readonly servedAt?: number
  /** Attach has been answered. */
  start(): void
  onFlow(flow: Composite<"flow">): void
  /** There may be room or credit to give again. */
  resume(): void
  /** @throws where the client has lost its right to the link */
  reviewRights(): void
  /** `failed`: the client did not say goodbye. */
  end(failed: boolean): void
}

export interface LinkSession {
  readonly peer: Peer
  readonly client: HostClient
  readonly channel: number
  readonly isEnded: boolean
  /** Whether a delivery can begin now. If not, the link is resumed when one can. */
  hasRoom(link: Link): boolean
  /** A delivery of this link waits for the session's window. */
  isSending(link: Link): boolean
  /** `head`, `bytes[start, end)` and `tail` are the message. Returns the delivery's id. */
  transmit(link: Link, head: ByteWriter, bytes: Buffer, start: number, end: number, tail: Buffer, settled: boolean): number
  awaitOutcome(deliveryId: number, delivery: Delivery, sender: Sender): void
  /** Removes and returns the link's unsettled deliveries. */
  takeSent(sender: Sender): ReadonlyArray<Sent>
  /** Accepts and settles a message of the client. Neighbouring ones share a frame. */
  accept(deliveryId: number): void
  send(performative: Value): void
  sendFlow(ofLink?: FieldsOf<"flow">): void
  /** Ends the link, or more if the error says so. @throws what is a bug */
  fail(link: Link, error: unknown): void
}

/** Whom `Outbound` sends messages to, as far as it needs to know it. */
import type { Delivery } from "./Delivery.js"
import type { SessionCounters } from "../SessionPorts.js"

export type DropCounter = Exclude<keyof SessionCounters, "droppedExpired" | "resent" | "totals" | "unreleased">

/** The option by which a session's queue is full. */
export type QueueLimit = "queueMax" | "queueBytesMax" | "waitingBytesMax"

/** The session that the messages are for. */
export interface Receiver {
  readonly clientId: string
  readonly user: string | undefined
  readonly address: string
  readonly incarnation: number
  readonly durable: boolean
  nextHandOut: number
  /** Messages that will not reach the client, for other reasons than their expiry. */
  drop(counter: DropCounter, count?: number, limit?: QueueLimit): void
  observeLatency(topic: string, latencyMs: number): void
  /** It goes on when its progress is durable. */
  whenDurable(delivery: Delivery): void
  progressMoved(): void
  /** There is room for another message. */
  roomAgain(): void
  /** The retained messages of a subscription have all been given. */
  replayed(filter: string): void
}

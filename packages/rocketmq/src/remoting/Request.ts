/**
 * A request of the remoting protocol as its handler sees it.
 */
import type { FairQueue, InTurn } from "@effectmq/runtime/scheduler/FairQueue"
import type * as Effect from "effect/Effect"
import type { Broker } from "../broker/Broker.js"
import type { Client } from "../broker/Clients.js"
import { type Command, fieldText, type Outgoing } from "../codec/Command.js"
import { refuse } from "../core/Refusal.js"

export const responseCode = {
  success: 0,
  error: 1,
  noTopic: 17,
  noMessage: 19,
  noMatch: 20,
  offsetMoved: 21,
  notFound: 22,
  notOnline: 206
} as const

export const success: Outgoing = { code: responseCode.success }

export const withBody = (value: object): Outgoing => ({ ...success, body: Buffer.from(JSON.stringify(value)) })

/** What a connection remembers between requests. */
export interface Session {
  /** The address that the client came to, as messages and their ids hold it. */
  readonly storeHost: Buffer
  /** From heartbeats, by client, then by `group/topic`. */
  readonly subscriptions: WeakMap<Client, Map<string, { readonly filter: string; readonly version: number }>>
  /** Lets a few of its pulls read, or of its replies travel, at once. */
  readonly turns: FairQueue
  readonly inAdminTurn: InTurn
  /** Where the clients that this one has replied to were connected. */
  readonly nodeIdsByRequester: Map<string, number>
  /** Of the latest message pulled. */
  messageBytes: number
}

export class Request {
  constructor(
    readonly broker: Broker,
    readonly session: Session,
    private readonly sender: Client,
    readonly command: Command
  ) {}

  get client(): Client {
    return this.sender.current()
  }

  /** For a request that has waited. */
  loggedIn(): Client {
    return this.client.isClosed ? refuse("unauthenticated", "the client is no longer logged in") : this.client
  }

  optional(name: string): string | undefined {
    return fieldText(this.command.fields[name])
  }

  text(name: string): string {
    return this.optional(name) ?? refuse("invalid", `the field ${name} is missing`)
  }

  /** Beyond 2^53 it is the nearest safe integer. */
  integer(name: string, fallback?: number): number {
    const text = fallback === undefined ? this.text(name) : this.optional(name)
    const value = text === undefined ? (fallback as number) : Number(text)
    if (!Number.isInteger(value)) refuse("invalid", `the field ${name} must be an integer`)
    return Math.max(-Number.MAX_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, value))
  }
}

export type Handler = (request: Request) => Effect.Effect<Outgoing, { readonly message: string }>

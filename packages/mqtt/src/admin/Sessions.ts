/**
 * What the admin API needs to know of MQTT sessions. Adapter: `MqttProtocol`; tests bring their own.
 */
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import type { Disconnect, Traffic } from "@effectmq/schemas/admin/Sessions"
import type { SlowSubscriberSummary } from "@effectmq/schemas/admin/SlowSubscribers"
import * as Context from "effect/Context"
import type { WaitingMessages } from "../sessions/WaitingMessages.js"

export interface SubscriptionFacts {
  readonly subscription: {
    readonly qos: number
    readonly noLocal: boolean
    readonly retainAsPublished: boolean
    readonly subscriptionId: number | undefined
    /** What it is judged and matched by; absent: as the client wrote it. */
    readonly filter?: string
  }
}

/** A message on its way to a client. */
export interface InflightFacts {
  readonly packetId: number
  readonly qos: number
  readonly state: string
  readonly dup: boolean
  readonly message:
    | { readonly topic: string; readonly payloadStart: number; readonly payloadEnd: number; readonly publishedAtMs: number }
    | undefined
}

export interface SessionFacts {
  readonly clientId: string
  readonly user: string | undefined
  readonly external?: ExternalIdentity | undefined
  readonly address: string
  /** 3, 4 or 5 as in CONNECT. */
  readonly version: number
  readonly expirySeconds: number
  readonly connectedAtMs: number
  /** 0 while connected. */
  readonly disconnectedAtMs: number
  /** undefined while no client is connected. */
  readonly client: ({ readonly lastTopic?: string; readonly lastRetain?: boolean } & Partial<Traffic>) | undefined
  readonly outbound: {
    readonly inflightCount: number
    readonly queuedCount: number
    /** In the order in which their identifiers were given. */
    inOrder(): ReadonlyArray<InflightFacts>
  }
  /** Messages that did not reach the client. */
  readonly droppedCount?: number
  /** Publishes of the client that were not taken. */
  readonly refusedCount?: number
  readonly subscriptionCount: number
  /** By filter as the client wrote it. */
  readonly subscriptions: ReadonlyMap<string, SubscriptionFacts>
}

/** The sessions of one tenant. */
export interface TenantSessions {
  /** Those that outlive their connections. */
  readonly persistentCount: number
  /** The sum of their `queuedCount`. If it is absent, the sessions are asked one by one. */
  readonly queuedCount?: number | undefined
  get(clientId: string): SessionFacts | undefined
  values(): IterableIterator<SessionFacts>
  /** Ends the connection; answers whether there was one. */
  kick(clientId: string): boolean
  /** Drops what waits for the client; answers how many messages that were, undefined where there is no session. */
  clear(clientId: string): number | undefined
  /** Undefined where there is no session. */
  waitingFor(clientId: string): Pick<WaitingMessages, "cancel" | "find" | "list"> | undefined
  lastDisconnectOf(clientId: string): Disconnect | undefined
  /** Ends the session and its connection; answers whether there was one. */
  delete(clientId: string): boolean
  /** Ends all sessions, in steps. */
  deleteAll(): void
}

export interface SessionsService {
  /** undefined: nobody of this tenant has come yet. */
  ofTenant(tenant: string): TenantSessions | undefined
  /** Also knows a client whose session has ended, if it has left this node recently. */
  recentDisconnect(tenant: string, clientId: string): Disconnect | undefined
  /** Slowest first. */
  slowSubscribers(tenant: string): ReadonlyArray<SlowSubscriberSummary>
}

export class Sessions extends Context.Service<Sessions, SessionsService>()("@effectmq/server/Sessions") {}

/** Those of all shard groups on a node, as one. */
export const mergedSessions = (groups: ReadonlyArray<TenantSessions>): TenantSessions | undefined => {
  if (groups.length <= 1) return groups[0]
  const having = (clientId: string) => groups.find((one) => one.get(clientId) !== undefined)
  return {
    persistentCount: groups.reduce((sum, one) => sum + one.persistentCount, 0),
    queuedCount: groups.every(({ queuedCount }) => queuedCount !== undefined)
      ? groups.reduce((sum, { queuedCount = 0 }) => sum + queuedCount, 0)
      : undefined,
    deleteAll: () => {
      for (const one of groups) one.deleteAll()
    },
    get: (clientId) => having(clientId)?.get(clientId),
    *values() {
      for (const one of groups) yield* one.values()
    },
    kick: (clientId) => having(clientId)?.kick(clientId) ?? false,
    clear: (clientId) => having(clientId)?.clear(clientId),
    waitingFor: (clientId) => having(clientId)?.waitingFor(clientId),
    lastDisconnectOf: (clientId) => having(clientId)?.lastDisconnectOf(clientId),
    delete: (clientId) => having(clientId)?.delete(clientId) ?? false
  }
}

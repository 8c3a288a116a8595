/**
 * What a connection needs of the server around it.
 */
import type { TenantAccount } from "@effectmq/security/accounts/core/TenantAccount"
import type { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import type { ConnectionChanges } from "./ConnectionChanges.js"
import type { UsedRight } from "@effectmq/schemas/admin/UsedRight"
import type { AuditService } from "@effectmq/security/Audit"
import type { RateLimiter } from "@effectmq/security/rates/core/RateLimiter"
import type { NodeTarget } from "@effectmq/network/nodes/NodeTransport"
import type { RelayService } from "@effectmq/network/nodes/relay/Relay"
import type { Principal } from "@effectmq/security/Authenticator"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { Binder } from "../exchanges/Binding.js"
import type { NameRights } from "../access/NameRights.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import type { AmqpOptions } from "../AmqpOptions.js"
import type { ReportDrop } from "../messages/DroppedMessages.js"
import type { EventSink } from "../hosts/EventSink.js"
import type { ConnectionUsage } from "../access/UserUsage.js"
import type { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { PeerCertificate } from "@effectmq/network/connections/Connection"
import type { PacketWatches } from "@effectmq/network/clients/PacketTraces"

/** With `isOverloaded`, the secret was not checked, and the client should connect again. */
export type SecretUpdated = (isAccepted: boolean, isOverloaded?: boolean) => void

/** A connection whose password may have to wait for its check. */
export interface LoginWaiter {
  /** It is set during the wait. The connection calls it when it closes, and then gets no answer. */
  cancelLogin: (() => void) | undefined
}

export interface LoginRequest {
  readonly waiter?: LoginWaiter
  /** undefined: anonymous. */
  readonly username: string | undefined
  /** Of the connection: it chooses the chain of authenticators. */
  readonly transport?: string | undefined
  readonly password: Buffer | undefined
  readonly mechanism: string
  /** Set if the client logs in with its certificate. */
  readonly certificate?: PeerCertificate | undefined
  readonly address: string
  /** The connection's name, as the client gave it. */
  readonly clientId: string
}

/** A client that said who it is, and has not yet said where it wants to go. */
export interface LoggedIn {
  /** Ends in the rights that it has there, in why it may not come in, or in where the virtual host is. */
  open(virtualHost: string, done: (opened: OpenedHost | OpenRefusal | HostElsewhere) => void, onExpired?: () => void): void
}

/** Another node has the virtual host. */
export interface HostElsewhere {
  readonly home: NodeTarget
  readonly principal: Principal
}

/** What the node that a client came to tells the one that has its virtual host. */
export interface RelayedClient {
  readonly principal: Principal
  readonly clientId: string
  readonly virtualHost: string
  /** As a field table, in base64. */
  readonly clientProperties: string
  readonly channelMax: number
  readonly frameMax: number
  readonly heartbeatSeconds: number
}

/** What another process needs to continue a login. */
export interface PortableLogin {
  readonly principal: Principal
  /** See `proofOf` of the authenticator. */
  readonly proof?: string | undefined
  readonly mechanism?: string | undefined
}

export interface OpenedHost {
  readonly host: VirtualHost
  readonly rights: NameRights
  /** Its own limits and its tenant's. */
  readonly rate?: RateLimiter | undefined
  readonly account?: TenantAccount | undefined
  readonly tenant?: string
  /** Absent: its bindings do not depend on its rights. */
  readonly binder?: Binder | undefined
  /** Who the client has turned out to be, whatever name it gave; another object after a new secret. */
  readonly principal: () => Principal
  /** Whether it may publish with another user's name in `user_id`. Absent: false. */
  mayImpersonate?(): boolean
  readonly usedRights: () => Iterable<UsedRight>
  /** Of SASL; absent for a client that another node has authenticated. */
  readonly mechanism?: string | undefined
  /** Absent for a client without a user. */
  readonly usage?: ConnectionUsage | undefined
  /** Authenticates the same user again, with another password or token. */
  updateSecret(secret: Buffer, done: SecretUpdated): void
  /** Returns undefined if the login must stay in this process. */
  portableLogin?(): PortableLogin | undefined
  /** The connection is over. */
  left(): void
  /** Whether the client may still be here: after a new secret, or a change of its rights. */
  holds(): boolean
}

export interface OpenRefusal {
  readonly refused: string
  /** It may be let in later. */
  readonly isPassing?: boolean
}

/** Somebody who waits for an answer on `amq.rabbitmq.reply-to`. */
export interface ReplyTaker {
  /** Only clients of this virtual host reach it. */
  readonly host?: VirtualHost
  reply(message: AmqpMessage): void
}

/** Counted in plain numbers, read at scrape time. */
export class AmqpCounters {
  connections = 0
  connectionsOpened = 0
  connectionsClosed = 0
  loginsRefused = 0
  channels = 0
  channelsOpened = 0
  queuesDeclared = 0
  queuesCreated = 0
  queuesDeleted = 0
  published = 0
  publishedBytes = 0
  delivered = 0
  acknowledged = 0
  unroutable = 0
  /** Those of `unroutable` that went back to their publishers. */
  returned = 0
  forwardsRefused = 0
  /** Frames, of which one may confirm many messages. */
  confirmed = 0
  confirmedMessages = 0
  protocolErrors = 0
  missedHeartbeats = 0
}

export interface ConnectionContext {
  /** As they are now; a connection keeps those it began with. */
  readonly options: AmqpOptions
  readonly counters: AmqpCounters
  readonly changes: Pick<ConnectionChanges, "catchUp" | "holdsDeliveries">
  readonly dropped: ReportDrop
  readonly pipeline: Pipeline
  /** Undefined if the node offers no packet traces. */
  readonly packets: PacketWatches | undefined
  readonly events?: EventSink | undefined
  clusterName(): string | undefined
  /** Wall-clock ms. */
  nowMs(): number
  after(delayMs: number, task: () => void): void
  /** Runs the task at the end of this turn of the event loop. */
  afterTick(task: () => void): void
  /** Unique text, for names that the server makes. */
  randomName(): string
  /** undefined: refused, after a delay that is the same for all. With `isOverloaded`, the password was not checked, and the client should try again. */
  login(request: LoginRequest, done: (loggedIn: LoggedIn | undefined, isOverloaded?: boolean) => void): void
  /** The user name of a client that logs in with this certificate. */
  userOfCertificate(certificate: PeerCertificate): string | undefined
  /** Of a client that another node has let in. */
  relayed(client: PortableLogin & Pick<RelayedClient, "clientId">, address: string, transport?: string): LoggedIn
  /** undefined for a node alone. */
  readonly relay?: Pick<RelayService, "pass"> | undefined
  /** By the whole name of the address they gave out. */
  readonly repliesByName: Map<string, ReplyTaker>
  /** Bytes on their way to the disk. */
  readonly pressure: WritePressure
  readonly audit: AuditService
  /** Why publishers have to wait; undefined: they need not. */
  blockedBy(tenant?: string): string | undefined
  log(level: "debug" | "info" | "warn", message: string, fields: Readonly<Record<string, string | number>>): void
}

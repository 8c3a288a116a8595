/**
 * What a connection needs of the server around it; small enough to be made by hand in a test.
 */
import type { Permissions, Subject } from "@effectmq/security/Authorizer"
import type { Credentials, Principal } from "@effectmq/security/Authenticator"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import type { RightsLoss } from "@effectmq/security/login/Rights"
import type { Connection, ConnectionHandler } from "@effectmq/network/connections/Connection"
import type { NodeTarget } from "@effectmq/network/nodes/NodeTransport"
import type { RelayService } from "@effectmq/network/nodes/relay/Relay"
import type { LineBudget } from "@effectmq/network/budgets/core/LineBudget"
import type { PacketLimits } from "../../codec/PacketLimits.js"
import type { MovedConnection } from "../MovedConnection.js"
import type { SessionRegistry } from "../../sessions/SessionRegistry.js"
import type { RecentDisconnects } from "../../sessions/RecentDisconnects.js"
import type { MqttOptions } from "../../MqttOptions.js"
import type { TenantAccount } from "@effectmq/security/accounts/core/TenantAccount"
import type { TopicRules } from "./TopicRules.js"
import type { AccessEvents } from "@effectmq/messaging/pipeline/AccessEvents"
import type { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { PacketWatches } from "@effectmq/network/clients/PacketTraces"

/** Counted in plain numbers, read at scrape time. */
export class ConnectionCounters {
  connections = 0
  connectsAccepted = 0
  connectsRefused = 0
  publishesReceived = 0
  publishesSent = 0
  publishBytesSent = 0
  bytesReceived = 0
  publishesRefused = 0
  acknowledgementsReceived = 0
  acknowledgementsSent = 0
  subscribes = 0
  unsubscribes = 0
  pings = 0
  protocolErrors = 0
  keepAliveTimeouts = 0
  takeovers = 0
  rateLimited = 0
}

/** Everything of one tenant that a connection touches. */
export interface TenantSessions {
  readonly space: TenantSpace
  readonly registry: SessionRegistry
  readonly account: TenantAccount
  /** False while its shard group waits for wills or is about to leave this node. */
  mayWaitForRate(): boolean
  /** Its shard group has left this node. */
  isClosed(): boolean
}

/** A client that was let in. */
export interface Admission {
  readonly principal: Principal
  readonly permissions: Permissions
  readonly tenant: TenantSessions
}

/** The same before its shard group is known: in a cluster `ClientIds` finds the tenant's sessions. */
export type Authenticated = Omit<Admission, "tenant"> & { readonly tenant: TenantSessions | undefined }

/** A client that was not. */
export interface Refusal {
  readonly reasonCode: number
  readonly message: string
  /** Where the client would have been, once that is known. */
  readonly tenant?: string
}

export type LoginAnswer =
  | { readonly kind: "admitted"; readonly admission: Authenticated; readonly data: Uint8Array | undefined }
  | { readonly kind: "refused"; readonly refusal: Refusal }
  /** The conversation goes on [MQTT5 4.12]: `data` is for the client. */
  | { readonly kind: "continue"; readonly data: Uint8Array | undefined }

/** One conversation of enhanced authentication. */
export interface LoginExchange {
  /** It may return a function that withdraws the step. */
  step(data: Uint8Array, done: (answer: LoginAnswer) => void): (() => void) | void
}

/** Says who may come in; answers once, within the call or later. */
export interface Login {
  /** Returns how to say that nobody waits for the answer any more, where it takes time. */
  login(credentials: Credentials, done: (answer: LoginAnswer) => void): (() => void) | void
  /** Of who connects. */
  exchange(method: string, credentials: Credentials, done: (exchange: LoginExchange | Refusal) => void): void
  /** Of who is connected. */
  reauthenticate(method: string, credentials: Credentials, done: (exchange: LoginExchange | Refusal) => void): void
  /** Who was let in by another node. */
  relayed(relayed: RelayedLogin, credentials: Credentials, done: (answer: LoginAnswer) => void): void
  /** See `proofOf` of the authenticator. */
  proofOf(principal: Principal): string | undefined
  /** Admits a connected client again after its session has moved. Returns undefined if its login no longer holds. */
  readmit(subject: Subject, proof: string | undefined): Omit<Admission, "tenant"> | undefined
  /** The tenant that a client asks for, before it is authenticated. */
  tenantOf(credentials: Credentials): string
  /** Why a client that was let in may not stay; undefined: it may. */
  lossOf(subject: Subject): RightsLoss | undefined
  /** Returns how to cancel. */
  whenExpired(principal: Principal, task: () => void): (() => void) | undefined
}

export interface PlaceRequest {
  readonly tenant: string
  readonly clientId: string
  readonly isClean: boolean
  /** The broker chose the id, so nobody else has it. */
  readonly isAssigned: boolean
  /** The client wants a session that outlives its connection. */
  readonly isPersistent?: boolean
  readonly relayed: RelayedLogin | undefined
  isWaiting(): boolean
}

export type ClientPlace =
  | { readonly is: "here"; readonly tenant: TenantSessions }
  | { readonly is: "there"; readonly home: NodeTarget; readonly groupId: number }
  | { readonly is: "unavailable"; readonly why: string }

/** Client ids among the shard groups of a cluster. */
export interface ClientIds {
  /** `done` once what others had under the id is ended. `settled`: the client is in, or has gone, and others may have the id. */
  place(request: PlaceRequest, done: (place: ClientPlace, settled: () => void) => void): void
}

/** Of a client that another node has let in, and whose session is here. */
export interface RelayedLogin {
  readonly principal: Principal
  /** The shard group with its session; 0: it is still to be found. Absent: the group with this node's number. */
  readonly groupId?: number | undefined
  /** For CONNACK, in base64. */
  readonly authenticationData?: string | undefined
  /** Set if the client is connected already, and follows its session. No CONNECT comes then. */
  readonly moved?: MovedConnection | undefined
  /** How many nodes have stopped or were lost before they answered its CONNECT. */
  readonly retryCount?: number | undefined
}

export interface ConnectionContext {
  /** undefined for a node alone. */
  clientIds?: ClientIds | undefined
  relay?: Pick<RelayService, "pass" | "wayBack"> | undefined
  /** Returns a handler that keeps the connection until it can reach the group that `login` names. */
  follow?: ((connection: Connection, login: RelayedLogin, placed?: () => void) => ConnectionHandler) | undefined
  readonly pipeline?: Pipeline | undefined
  readonly accessEvents?: AccessEvents | undefined
  readonly disconnects?: RecentDisconnects | undefined
  readonly packets?: PacketWatches | undefined
  /** As they are now; a connection keeps those it was told of. */
  options: MqttOptions
  rules: TopicRules
  readonly packetLimits: PacketLimits
  /** Lines of the log about packets that there was no room for. */
  readonly unfinishedLines: LineBudget
  readonly counters: ConnectionCounters
  readonly login: Login
  nowMs(): number
  /** Wall clock of the chunk that is being handled. */
  receivedAtMs: number
  /** Rises a few times a second: how long a connection may keep a decision. */
  epoch: number
  /** For clients that bring no id: unique, 1 to 23 letters and digits. */
  randomClientId(): string
  /** Runs after about that long. */
  after(delayMs: number, task: () => void): () => void
  /** A line for the log about one connection. `tenant`: its client's, where that is not the listener's. */
  log(level: "debug" | "info" | "warn", message: string, fields: Readonly<Record<string, unknown>>, tenant?: string): void
  readonly shuttingDown: boolean
}

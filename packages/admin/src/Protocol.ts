/**
 * All that a node knows of a protocol: where it listens, how settings become its options, and what the admin API shows of it. Each
 * protocol's package exports one; `Protocols.layer` starts a list of them.
 */
import type * as HttpRouter from "effect/http/HttpRouter"
import type { Content, Destination } from "@effectmq/messaging/publisher/BrokerPublisher"
import type { Controller } from "@effectmq/metadata/Controller"
import type { Metadata } from "@effectmq/metadata/Metadata"
import type { ConnectedClient } from "@effectmq/network/clients/ConnectedClient"
import type { BoundListener } from "@effectmq/network/listeners/Listener"
import type { ListenerLimits } from "@effectmq/network/listeners/ListenOptions"
import type { AnyFurtherListenOptions } from "@effectmq/network/clients/ListenWhereFree"
import type { NodeTarget } from "@effectmq/network/nodes/NodeTransport"
import type { ShutOut } from "@effectmq/schemas/admin/Acl"
import type { BacklogEntry } from "@effectmq/schemas/admin/Backlog"
import type { DecodedValue } from "@effectmq/schemas/admin/Records"
import type { RouteStep } from "@effectmq/schemas/admin/Routing"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import type { AclRules } from "@effectmq/security/acl/core/AclRules"
import type { Audit } from "@effectmq/security/Audit"
import type { Authorizer } from "@effectmq/security/Authorizer"
import type { Bans } from "@effectmq/security/Bans"
import type { PasswordHash } from "@effectmq/security/PasswordHash"
import type { RecentErrors } from "@effectmq/security/RecentErrors"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type * as Result from "effect/Result"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import type { AdminServer } from "./AdminServer.js"
import type { AdminError } from "./http/AdminRequest.js"
import type { AdminView, ScrapeEndpoint } from "./protocols/AdminView.js"
import type { MergedList } from "./http/ListOrder.js"
import type { OpenBeyondLoopback } from "./protocols/ProtocolListeners.js"
import type { Routes } from "./http/Routes.js"
import type { ServerSettings } from "./ServerSettings.js"

/** It provides `A`, may fail to start with `E`, and needs `R`. */
export interface Protocol<A, E, R, Listen extends AnyFurtherListenOptions = AnyFurtherListenOptions> {
  /** The first part of its listeners' names and of its connections' ids: `mqtt`. */
  readonly name: string
  /** For people: `MQTT`. */
  readonly title: string
  /** What a client is given to reach a listener at `host:port`; absent: that address. */
  url?(kind: string, address: string, settings: Settings): string
  /** `open`: nobody has configured any authentication, so nothing may listen beyond this machine. */
  listeners(atStart: Resolved, open: boolean): Result.Result<ReadonlyArray<Listen>, OpenBeyondLoopback>
  /** What may change while they listen. */
  limits(settings: Settings): ListenerLimits
  /** The memory budget that its own limits need. */
  memoryBytes?(settings: Settings): number
  /**
   * For a protocol with stored subscriptions, which must be restored before the node joins its cluster. `joins`: it calls
   * `Messaging.expectJoin` and `Messaging.join` itself; one of a list may. Absent: it starts afterwards.
   */
  readonly subscriptions?: "restores" | "joins"
  /** Serves until the scope ends. */
  start(live: Live<Settings>, listeners: ReadonlyArray<Listen>): Effect.Effect<Started<A>, E, R | Scope>
}

/** Infers the types of a protocol. */
export const define = <A, E, R, Listen extends AnyFurtherListenOptions>(
  protocol: Protocol<A, E, R, Listen>
): Protocol<A, E, Exclude<R, Scope>> => protocol as Protocol<A, E, Exclude<R, Scope>, Listen>

export interface Started<A> {
  /** Services for the rest of the composition. */
  readonly context: Context.Context<A>
  readonly listeners: ReadonlyArray<BoundListener>
  readonly admin: ProtocolAdmin
}

/** A protocol's part in the admin API. */
export interface ProtocolAdmin {
  readonly resources?: Resources
  /** The HTTP API that its users' tools expect. */
  readonly view?: AdminView
  /** The metrics that its users' dashboards expect. */
  readonly scrape?: ScrapeEndpoint
  /** Those of a tenant on this node, for `/connections` and `/acl/try/rule`. */
  clients?(tenant: string): Iterable<ConnectedClient>
  /** Whom a rule would shut out, of those that `clients` does not list. */
  shutOut?(tenant: string, trial: RuleTrial): Effect.Effect<ShutOut>
  /** Reports each place where messages wait, for `/backlog`. */
  backlog?(tenant: string, add: (kind: BacklogEntry["kind"], name: string, messages: number) => void): Effect.Effect<void>
  /** The counters of what clients send and get, for `/history`. */
  readonly meters?: { readonly messagesIn: string; readonly messagesOut: string }
  /** Messages that wait for its clients, for `/history`. */
  waiting?(meters: ReadonlyMap<string, number>, tenants: Iterable<string>): Effect.Effect<number>
  /** Records the history that the protocol's own charts show. It is called every few seconds, unless the dashboard is disabled. */
  sample?(tenants: Iterable<string>): Effect.Effect<void>
  /** For the alarm `sessions-near-limit`. */
  persistentSessions?(tenant: string): number
  /** Ends what a deleted tenant left, unless the protocol follows the metadata itself. */
  clearTenant?(tenant: string): void
  /** For `/records`. */
  readonly codecs?: RecordCodecs
  /** The rules and connectors that would read a message, for `/routing/try`. It publishes and counts nothing. */
  readers?(tenant: string, arrival: Arrival): Effect.Effect<ReadonlyArray<ReaderTrial>>
  /** The stored topic that its clients mean by a name, for `/routing/try`. Left: why the name is invalid. */
  storedTopic?(name: string): Result.Result<StoredTopic, string>
}

/** The rules of a tenant without and with the one that is tried. */
export interface RuleTrial {
  readonly before: AclRules
  readonly after: AclRules
  /** Where no rule applies. */
  readonly isAllowed: boolean
  readonly isSuperuser: (user: string) => boolean
  readonly rolesOf?: (client: Pick<ConnectedClient, "user" | "external">) => ReadonlyArray<string>
}

export interface StoredTopic {
  readonly name: string
  /** A client with the right to it creates the topic by using it. */
  readonly isCreatedOnUse: boolean
}

export interface RecordCodecs {
  /** Gives undefined if no schema is known for the record. Large schemas and payloads are decoded in a worker thread. */
  decoder(topic: Topic): (value: Buffer, headers: ReadonlyArray<RecordHeader>) => Effect.Effect<DecodedValue | undefined>
  /** As `decoder`, for keys. It is undefined if the topic's keys have no schema. */
  keyDecoder(topic: Topic): ((key: Buffer) => Effect.Effect<DecodedValue | undefined>) | undefined
  encode(topic: Topic, subject: string, json: Buffer): Result.Result<Buffer, string>
}

/** A message at a place where rules and connectors read. */
export interface Arrival {
  readonly at: "mqtt" | "topic" | "queue"
  readonly name: string
  /** undefined: not known. */
  readonly payload: Buffer | undefined
  readonly headers: ReadonlyArray<RecordHeader>
  /** As SQL names them: `topic`, `clientid`, `key`. */
  readonly fields: Readonly<Record<string, unknown>>
}

export interface ReaderTrial extends Pick<RouteStep, "kind" | "name" | "verdict" | "detail"> {
  /** It reads and publishes with this user's rights. */
  readonly user: string | undefined
  /** The filter by which it reads MQTT topics. */
  readonly filter?: string | undefined
  readonly outputs: ReadonlyArray<{
    readonly destination: Destination
    readonly content: Content
    /** It goes to a connector's own topic, which needs no right. */
    readonly isForConnector?: boolean
  }>
}

export type ResourceNeeds =
  Metadata | Controller | Audit | Authorizer | Bans | PasswordHash | RecentErrors | ServerSettings | AdminServer

export interface Resources {
  /** Role and schemas of each route of `handlers`. */
  readonly routes: Routes
  /** Each comes from `handle`, or from `HttpRouter.route`. Its path is below `/api/v1`. */
  readonly handlers: ReadonlyArray<HttpRouter.Route<AdminError, ResourceNeeds>>
  /** Resources of which each node has a part, by the first part of the path. */
  readonly lists?: Readonly<Record<string, MergedList>>
  /** Resources that one node has for each tenant, by the first part of the path. */
  readonly homes?: Readonly<Record<string, Homes>>
}

export interface Homes {
  /** What that node has, for messages: `virtual host`. */
  readonly noun: string
  /** undefined: this node answers. */
  of(
    tenant: string
  ): { readonly is: "there"; readonly target: NodeTarget } | { readonly is: "lost"; readonly nodeId: number } | undefined
  /** A path that may take minutes. A body too large for a frame between nodes is handled where it came in. */
  readonly importPath?: string
}

/** Those that run on this node, by name. */
export class ServedProtocols extends Context.Service<ServedProtocols, ReadonlyMap<string, ProtocolAdmin>>()(
  "@effectmq/admin/ServedProtocols"
) {}

/** The same protocol with a part that is for it alone. */
export const provide = <A, E, R, Out, E2, R2>(
  protocol: Protocol<A, E, R>,
  layer: Layer.Layer<Out, E2, R2>
): Protocol<A, E | E2, Exclude<R, Out> | R2> => ({
  ...protocol,
  start: (live, listeners) =>
    Effect.flatMap(Layer.build(layer), (given) => Effect.provide(protocol.start(live, listeners), given)) as Effect.Effect<
      Started<A>,
      E | E2,
      Exclude<R, Out> | R2 | Scope
    >
})

/**
 * The shared login as RocketMQ needs it. There is no handshake: every request is signed, and one connection may carry several clients.
 */
import type { AuthenticatorService } from "@effectmq/security/Authenticator"
import { mayManageWithoutLogins } from "@effectmq/messaging/topics/TopicRights"
import { createHmac, timingSafeEqual } from "node:crypto"
import type { LocalMember, Members } from "../consumers/Members.js"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { topicOf, userOf } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { ConnectedClient } from "@effectmq/network/clients/ConnectedClient"
import type { Connection } from "@effectmq/network/connections/Connection"
import type { AnswerOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import type { Consumption } from "@effectmq/schemas/rpc/RocketMqNodeRpcs"
import type { AclOperation } from "@effectmq/schemas/metadata/AclRule"
import * as AccessKeys from "@effectmq/security/authentication/AccessKeys"
import type { Signature } from "@effectmq/security/Authenticator"
import type { Permissions } from "@effectmq/security/Authorizer"
import { type ClientLogin, type Login, LoginRefused } from "@effectmq/security/login/Login"
import * as Effect from "effect/Effect"
import type { Capacities } from "./Capacities.js"
import type { Outgoing } from "../codec/Command.js"
import { checkGroup } from "../core/names.js"
import { Refusal, refuse } from "../core/Refusal.js"

export type OpenTransaction = AnswerOf<"Unresolved">[number]

const clientIdLengthMax = 1024
/** Clients send a heartbeat at least every 30 s. */
const idleMs = 120_000
const notAsked = "a client is not asked about the transactions of its further producers"

export const checkClientId = (clientId: string): string =>
  clientId.length <= clientIdLengthMax ? clientId : refuse("invalid", "the client id is too long")

export const signatureOf = (keyId: string, given: Buffer, ...signed: ReadonlyArray<string | Buffer>): Signature => ({
  keyId,
  isMadeWith: (secret) => {
    const expected = signed.reduce((hmac, part) => hmac.update(part), createHmac("sha1", secret)).digest()
    return given.length === expected.length && timingSafeEqual(given, expected)
  }
})

export class Client implements LocalMember {
  readonly tenant: string
  readonly user: string | undefined
  readonly clientId: string
  readonly address: string
  /** With its port. */
  readonly host: string
  readonly permissions: Permissions
  readonly sinceMs = Date.now()
  readonly groups = new Set<string>()
  /** By group, from the latest heartbeat of a remoting client. */
  readonly consumptions = new Map<string, Consumption>()
  /** The producers for which it resolves transactions. */
  readonly producers = new Set<string>()
  /** Its group has other members now. */
  changed: (group: string) => void = () => {}
  /** Set while it can be asked about a transaction. */
  ask: ((transaction: OpenTransaction) => void) | undefined
  /** Its id has been banned. */
  expel: () => void = () => this.connection.close("closed-by-broker")
  /** Sends a remoting client a request that wants no answer. */
  tell: ((request: Outgoing) => void) | undefined
  isClosed = false
  /** The same client, after it has logged in again under the id of its heartbeat. */
  successor: Client | undefined

  constructor(
    readonly connection: Connection,
    readonly login: ClientLogin,
    /** Of its access key, if it logged in by one. */
    readonly secret: string | undefined,
    private readonly members: Members,
    private readonly capacities: Capacities
  ) {
    const { address, clientId, principal } = login.subject
    this.tenant = principal.tenant
    this.user = principal.user
    this.clientId = clientId
    this.address = address
    this.host = `${address}:${connection.remotePort}`
    this.permissions = login.permissions
  }

  /** The login by which a request that has waited is judged. */
  current(): Client {
    let client: Client = this
    while (client.successor !== undefined) client = client.successor
    return client
  }

  /** As for Kafka's groups. */
  mayUse(group: string): boolean {
    return this.permissions.subscribe(`$groups/${group}`)
  }

  /** The group, if the client may use it. */
  group(name: string): string {
    return this.mayUse(checkGroup(name)) ? name : refuse("denied", `no right to use the group ${name}`)
  }

  /** Answers whether it was not a member yet. */
  join(group: string): boolean {
    if (this.groups.has(this.group(group)) || this.isClosed) return false
    this.capacities.check("rocketmq.client.groupsMax", this.groups.size + 1, "groups of a client")
    this.groups.add(group)
    this.members.join(this.tenant, group, this)
    return true
  }

  leave(group: string): void {
    if (this.groups.delete(group)) this.members.leave(this.tenant, group, this)
  }

  /** Only clients of the same user are asked about each other's transactions. */
  producerKey(kind: "group" | "topic", name: string): string {
    return JSON.stringify([this.user, kind, name.slice(0, 255)])
  }

  produces(kind: "group" | "topic", name: string): string {
    const key = this.producerKey(kind, name)
    const { capacities, producers, tenant } = this
    if (producers.has(key)) return key
    if (!capacities.isExceeded("rocketmq.client.producersMax", producers.size + 1, tenant, notAsked)) producers.add(key)
    return key
  }
}

export class Clients {
  readonly all = new Set<Client>()

  constructor(
    readonly login: Login,
    readonly members: Members,
    readonly metadata: MetadataService,
    readonly listenerTenant: string,
    readonly capacities: Capacities,
    private readonly authenticator: Pick<AuthenticatorService, "open" | "isAnonymousOnly">
  ) {}

  /** A superuser loses that right at once, and not only with its next login. */
  isManager({ login, tenant, user }: Client): boolean {
    const isStillSuperuser = user === undefined || userOf(this.metadata.image(), tenant, user)?.superuser !== false
    return (login.subject.principal.superuser && isStillSuperuser) || this.authenticator.open()
  }

  /** As for Kafka's admin requests: a superuser may, and a user that a rule allows this operation. */
  checkManages(client: Client, operation: AclOperation, target: string): void {
    const { permissions, tenant } = client
    const isAllowed =
      permissions.operation?.(operation, target) ??
      (target !== "$cluster" &&
        this.authenticator.isAnonymousOnly?.() === true &&
        mayManageWithoutLogins(permissions, target, topicOf(this.metadata.image(), tenant, target)))
    if (isAllowed || this.isManager(client)) return
    refuse("denied", `only superusers may do this, and users that a rule allows to ${operation} ${target}`)
  }

  /** Rights have changed in a tenant; undefined: in any. */
  review(tenant: string | undefined, user: string | undefined): void {
    for (const client of this.all) {
      if ((tenant ?? client.tenant) !== client.tenant || (user ?? client.user) !== client.user) continue
      const { subject } = client.login
      if (this.login.lossOf(subject) === undefined) {
        for (const group of client.groups) if (!client.mayUse(group)) client.leave(group)
      } else if (this.login.lossOf({ ...subject, clientId: "" }) === undefined) client.expel()
      else client.connection.close("closed-by-broker")
    }
  }

  *connected(tenant: string): Iterable<ConnectedClient> {
    for (const client of this.all) {
      const { address, clientId, connection, login, sinceMs, user } = client
      const end = () => connection.close("closed-by-broker")
      if (client.tenant === tenant)
        yield { id: connection.id, clientId, user, address, sinceMs, end, usedRights: login.usedRights }
    }
  }
}

/** The clients of one connection, by a key of the protocol's choice that includes the access key. */
export class ConnectionClients {
  private readonly clientsByKey = new Map<string, Client>()
  private readonly inTurn = inTurns(1)
  private isClosed = false

  constructor(
    private readonly clients: Clients,
    private readonly connection: Connection
  ) {}

  /** undefined unless it is logged in and the request is signed as it must be. */
  find(key: string, signature: Signature | undefined): Client | undefined {
    const client = this.clientsByKey.get(key)
    return client?.secret === undefined || signature?.isMadeWith(client.secret) === true ? client : undefined
  }

  /** Takes the place of a client with that key and another id. */
  logIn(key: string, signature: Signature | undefined, clientId: string): Effect.Effect<Client, Refusal> {
    const { connection } = this
    const { all, capacities, listenerTenant, login, members, metadata } = this.clients
    const logIn = Effect.gen({ self: this }, function* () {
      const known = this.find(key, signature)
      if (known?.clientId === clientId) return known
      const accessKey = signature && AccessKeys.find(metadata.image(), signature.keyId)
      const address = connection.remoteAddress
      const certificate = signature === undefined ? connection.peerCertificate : undefined
      const credentials = {
        tenant: listenerTenant,
        clientId,
        username: accessKey?.user.name ?? signature?.keyId.slice(0, 256),
        password: undefined,
        signature,
        certificateCommonName: certificate?.commonName,
        certificate,
        address,
        listener: `rocketmq.${connection.transport}`
      }
      const principal = yield* login.authenticate(credentials, {
        tenant: accessKey?.user.tenant ?? login.tenantOfCertificate(credentials) ?? listenerTenant,
        hasUser: true
      })
      this.logOut(key)
      const isGranted = yield* login.claimConnection(principal.tenant)
      const refusal = this.isClosed
        ? new Refusal("busy", "the connection takes no more clients")
        : capacities.refusal("rocketmq.connection.clientsMax", this.clientsByKey.size + 1, "clients on a connection")
      if (refusal !== undefined) return yield* Effect.fail(refusal)
      const connected = login.connect(
        { principal, clientId, address },
        { isGranted, onExpired: () => connection.close("closed-by-broker") }
      )
      if (connected instanceof LoginRefused) return yield* Effect.fail(connected)
      const client = new Client(connection, connected, accessKey?.secret, members, capacities)
      if (known !== undefined) known.successor = client
      this.clientsByKey.set(key, client)
      all.add(client)
      connection.budget.tenant = client.tenant
      connection.established()
      connection.setIdleTimeout(idleMs)
      return client
    })
    return Effect.mapError(this.inTurn(logIn), (error) => {
      if (error instanceof Refusal) return error
      return new Refusal(error.reason === "unavailable" ? "unavailable" : "unauthenticated", error.message)
    })
  }

  logOut(key: string): void {
    const client = this.clientsByKey.get(key)
    if (client === undefined) return
    this.clientsByKey.delete(key)
    this.clients.all.delete(client)
    client.isClosed = true
    for (const group of client.groups) client.leave(group)
    client.login.close()
  }

  close(): void {
    this.isClosed = true
    for (const key of this.clientsByKey.keys()) this.logOut(key)
  }
}

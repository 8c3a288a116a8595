/**
 * The shared login as Kafka needs it: gives a session its `Client`, and closes the connection of a client that may not stay.
 */
import { Messaging } from "@effectmq/messaging/Messaging"
import { userOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { ConnectedClient } from "@effectmq/network/clients/ConnectedClient"
import { AuditTrail } from "@effectmq/security/audit/AuditTrail"
import type { Credentials, Principal } from "@effectmq/security/Authenticator"
import { RecentErrors } from "@effectmq/security/RecentErrors"
import {
  type ClientLogin,
  type LoginExchange,
  type LoginNeeds,
  LoginRefused,
  loginPorts,
  Login as SharedLogin
} from "@effectmq/security/login/Login"
import { ConnectionSweep } from "@effectmq/network/clients/ConnectionSweep"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Broker } from "../cluster/Broker.js"
import { Groups } from "../groups/Groups.js"
import { ByteRates } from "../sessions/ByteRates.js"
import type { Client, Session } from "../sessions/Session.js"
import { Topics } from "../topics/Topics.js"
import { makePipeline } from "@effectmq/messaging/pipeline/Pipeline"
import { nameOfSubject } from "@effectmq/schemas/metadata/DistinguishedName"
import { makeConsumerTraces } from "../sessions/ConsumerTraces.js"

export interface LoginService {
  /** Without SASL: by certificate, or anonymously. */
  plain(session: Session): Effect.Effect<void, LoginRefused>
  password(session: Session, username: string, password: Uint8Array): Effect.Effect<void, LoginRefused>
  exchange(session: Session, mechanism: string, username: string | undefined): Effect.Effect<LoginExchange, LoginRefused>
  /** Whether its listener offers OAUTHBEARER. */
  takesTokens(session: Session): boolean
  /** Ends an exchange. A client may log in again on the same connection [KIP-368], as the same user. */
  admit(session: Session, principal: Principal): Effect.Effect<void, LoginRefused>
  /** Remembers a refusal for the admin API. */
  refused(session: Session, why: { readonly message: string; readonly tenant?: string }): Effect.Effect<void>
  /** Returns false, and closes the connection, if its client has lost its login. Silent clients are disconnected in steps. */
  admits(session: Session): boolean
  /** Its connection is gone. */
  left(session: Session): void
  /** Those of a tenant that are in. */
  clients(tenant: string): Iterable<ConnectedClient>
  /** How many are in, of all tenants. */
  clientCount(): number
}

export class Login extends Context.Service<Login, LoginService>()("@effectmq/kafka/access/Login") {}

type Needs = LoginNeeds | RecentErrors | Messaging | Metadata | Broker | Topics | Groups

export const layer: Layer.Layer<Login, never, Needs> = Layer.effect(
  Login,
  Effect.gen(function* () {
    const ports = yield* loginPorts
    const { authenticator } = ports
    const broker = yield* Broker
    const topics = yield* Topics
    const groups = yield* Groups
    const errors = yield* RecentErrors
    const messaging = yield* Messaging
    const login = new SharedLogin(ports)
    const trail = yield* AuditTrail
    const pipeline = yield* makePipeline
    const traces = yield* makeConsumerTraces
    const admitted = new Map<Session, ClientLogin>()
    const metadata = yield* Metadata
    const byteRates = new ByteRates(
      () => metadata.image(),
      () => performance.now()
    )

    /** As with ACL rules: a right that was taken away is gone at once, one that was given holds from the next login. */
    const isSuperuser = ({ superuser, tenant, user }: Principal): boolean =>
      superuser && (user === undefined || userOf(metadata.image(), tenant, user)?.superuser !== false)

    const revoked = new WeakSet<Session>()
    const review = new ConnectionSweep(
      () => admitted.keys(),
      (session) => {
        const subject = admitted.get(session)?.subject
        if (subject === undefined || login.lossOf(subject) === undefined) return
        revoked.add(session)
        session.connection.close("closed-by-broker")
      }
    )
    const stopFollowing = login.onChange(() => review.start())
    yield* Effect.addFinalizer(() => Effect.sync(stopFollowing))

    const clients = function* (tenant: string): Iterable<ConnectedClient> {
      for (const [{ clientId, connection, sinceMs }, { subject, usedRights }] of admitted) {
        const { address, principal } = subject
        if (principal.tenant !== tenant) continue
        const end = () => connection.close("closed-by-broker")
        yield {
          id: connection.id,
          clientId,
          user: principal.user,
          external: principal.external,
          address,
          sinceMs,
          end,
          usedRights
        }
      }
    }

    const credentialsOf = ({ clientId, connection }: Session, username?: string, password?: Uint8Array): Credentials => ({
      tenant: broker.options.current.tenant,
      clientId,
      username,
      password,
      certificateCommonName: password === undefined ? connection.peerCertificate?.commonName : undefined,
      certificate: password === undefined ? connection.peerCertificate : undefined,
      address: connection.remoteAddress,
      listener: `kafka.${connection.transport}`
    })

    const refused: LoginService["refused"] = ({ clientId, connection }, { message, tenant = broker.options.current.tenant }) =>
      Effect.sync(() => {
        if (clientId !== "") errors.note({ tenant, clientId, address: connection.remoteAddress }, "Kafka client refused", message)
      })

    const openTenant = (tenant: string) =>
      Effect.all([topics.of(tenant), groups.of(tenant)]).pipe(
        Effect.tapError((error) => Effect.logError("the topics or groups of a tenant cannot be opened", error)),
        Effect.mapError(
          () => new LoginRefused({ reason: "unavailable", message: "authentication is temporarily unavailable", tenant })
        )
      )

    const connect = (
      session: Session,
      principal: Principal,
      certificate: string | undefined,
      isGranted: boolean | undefined
    ): ClientLogin | LoginRefused => {
      const { clientId, connection } = session
      const known = admitted.get(session)
      if (known !== undefined) return known.renew(principal) ?? known
      const onExpired = () => connection.close("closed-by-broker")
      return login.connect({ principal, clientId, address: connection.remoteAddress, certificate }, { isGranted, onExpired })
    }

    const claim = (session: Session, { tenant }: Principal) =>
      admitted.has(session) ? Effect.undefined : login.claimConnection(tenant)

    const denialsOf = ({ clientId, connection }: Session, { tenant, user: by }: Principal): Client["auditDenial"] =>
      trail &&
      ((action, target) =>
        trail.record("access", { kind: "denied", tenant, by, clientId, address: connection.remoteAddress, action, target }))

    const admit = (session: Session, principal: Principal, certificate?: string): ReturnType<LoginService["admit"]> =>
      Effect.flatMap(
        Effect.zip(openTenant(principal.tenant), claim(session, principal)),
        ([[tenantTopics, tenantGroups], isGranted]) => {
          const connected = connect(session, principal, certificate, isGranted)
          if (connected instanceof LoginRefused) return Effect.fail(connected)
          admitted.set(session, connected)
          session.sasl = undefined
          session.client = {
            principal,
            permissions: connected.permissions,
            rate: connected.rate,
            account: connected.account,
            takeBytes: byteRates.of(principal),
            recordRules: () => messaging.recordRules(),
            pipeline,
            traces,
            topics: tenantTopics,
            groups: tenantGroups,
            coordinates: (groupId) => tenantGroups.has(groupId),
            isManager: () => isSuperuser(principal) || authenticator.open(),
            isAnonymousOnly: () => authenticator.isAnonymousOnly?.() === true,
            auditDenial: denialsOf(session, principal)
          }
          session.connection.budget.tenant = principal.tenant
          session.connection.established()
          return Effect.void
        }
      )

    const authenticate = (session: Session, username?: string, password?: Uint8Array) =>
      Effect.flatMap(login.authenticate(credentialsOf(session, username, password)), (principal) => {
        // As in Kafka, a client that logs in by SASL is not known by its certificate.
        const subject = password === undefined ? session.connection.peerCertificate?.subject : undefined
        return admit(session, principal, subject ? nameOfSubject(subject) : undefined)
      })

    return {
      plain: (session) => Effect.tapError(authenticate(session), (why) => refused(session, why)),
      password: authenticate,
      exchange: (session, mechanism, username) => login.exchange(mechanism, credentialsOf(session, username)),
      takesTokens: ({ connection }) => login.takesTokens(`kafka.${connection.transport}`),
      admit,
      refused,
      clients,
      clientCount: () => admitted.size,
      admits: (session) => {
        review.catchUp(session)
        return !revoked.has(session)
      },
      left: (session) => {
        admitted.get(session)?.close()
        admitted.delete(session)
      }
    }
  })
)

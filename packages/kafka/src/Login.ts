/**
 * Lets clients in: tenant, bans, authenticator, permissions; one Effect for each login. Who may not stay any more, because its user, its
 * password or its tenant is gone, or it was banned, has its connection ended.
 */
import { Messaging } from "@effectmq/messaging/Messaging"
import { userOf } from "@effectmq/metadata/core/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { ConnectedClient } from "@effectmq/network/ConnectedClient"
import { AuthenticationFailed, Authenticator, type Credentials, type Principal } from "@effectmq/security/Authenticator"
import { Authorizer, type Subject } from "@effectmq/security/Authorizer"
import { Bans } from "@effectmq/security/Bans"
import { RecentErrors } from "@effectmq/security/RecentErrors"
import { rightsOf } from "@effectmq/security/Rights"
import { Tenancy } from "@effectmq/security/Tenancy"
import { TenantQuotas } from "@effectmq/security/TenantQuotas"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import { Broker } from "./Broker.js"
import { Groups } from "./groups/Groups.js"
import type { Client, Session } from "./Session.js"
import { Topics } from "./topics/Topics.js"

export interface LoginService {
  /** What the session says of itself, for the authenticator; refused where its tenant or it may not come in at all. */
  credentials(
    session: Session,
    username: string | undefined,
    password: Uint8Array | undefined
  ): Effect.Effect<Credentials, AuthenticationFailed>
  /** Without SASL: by certificate, or as nobody in particular where that may be. */
  plain(session: Session): Effect.Effect<void, AuthenticationFailed>
  /** The authenticator has said who it is. */
  admit(session: Session, principal: Principal): Effect.Effect<void, AuthenticationFailed>
  /** It was not let in: remembered for who asks why. */
  refused(session: Session, why: AuthenticationFailed): Effect.Effect<void>
  /** Its connection is gone. */
  left(session: Session): void
  /** Those of a tenant that are in. */
  clients(tenant: string): Iterable<ConnectedClient>
  /** How many are in, of all tenants. */
  clientCount(): number
}

export class Login extends Context.Tag("@effectmq/kafka/Login")<Login, LoginService>() {}

const noLonger = new AuthenticationFailed({ reason: "not-authorized", message: "the client may not come in any more" })
const crowded = new AuthenticationFailed({ reason: "unavailable", message: "the tenant has as many clients as it may" })
const unavailable = new AuthenticationFailed({ reason: "unavailable", message: "the broker cannot let anybody in now" })

export const layer: Layer.Layer<Login, never, Authenticator | Authorizer | Bans | Broker | Topics | Groups> = Layer.scoped(
  Login,
  Effect.gen(function* () {
    const authenticator = yield* Authenticator
    const authorizer = yield* Authorizer
    const bans = yield* Bans
    const broker = yield* Broker
    const topics = yield* Topics
    const groups = yield* Groups
    const tenancy = Option.getOrUndefined(yield* Effect.serviceOption(Tenancy))

    const rights = rightsOf({ authenticator, authorizer, bans, tenancy })
    const quotas = Option.getOrUndefined(yield* Effect.serviceOption(TenantQuotas))
    const errors = Option.getOrUndefined(yield* Effect.serviceOption(RecentErrors))
    const messaging = Option.getOrUndefined(yield* Effect.serviceOption(Messaging))
    const admitted = new Map<Session, Subject>()
    const metadata = Option.getOrUndefined(yield* Effect.serviceOption(Metadata))

    /** As with ACL rules: a right that was taken away is gone at once, one that was given holds from the next login. */
    const isSuperuser = ({ superuser, tenant, user }: Principal): boolean =>
      superuser && (metadata === undefined || user === undefined || userOf(metadata.image(), tenant, user)?.superuser !== false)

    /** Whether the tenant has as many connections as it may, this one apart. */
    const isCrowded = (session: Session, tenant: string): boolean => {
      const { connectionsMax } = quotas?.quota(tenant) ?? {}
      if (connectionsMax === undefined || admitted.has(session)) return false
      let count = 0
      for (const { principal } of admitted.values()) if (principal.tenant === tenant) count++
      return count >= connectionsMax
    }

    const mayStay = (subject: Subject): boolean => rights.lossOf(subject, Date.now()) === undefined

    const stopFollowing = rights.onChange(({ clientId, tenant, user }) => {
      for (const [session, subject] of admitted) {
        const { principal } = subject
        if (tenant !== undefined && tenant !== principal.tenant) continue
        if (user !== undefined && user !== principal.user) continue
        if (clientId !== undefined && clientId !== subject.clientId) continue
        if (!mayStay(subject)) session.connection.close("closed-by-broker")
      }
    })
    yield* Effect.addFinalizer(() => Effect.sync(stopFollowing))

    const clients = function* (tenant: string): Iterable<ConnectedClient> {
      for (const [{ clientId, connection, sinceMs }, { address, principal }] of admitted) {
        if (principal.tenant !== tenant) continue
        const end = () => connection.close("closed-by-broker")
        yield { id: connection.id, clientId, user: principal.user, address, sinceMs, end }
      }
    }

    const credentials: LoginService["credentials"] = ({ clientId, connection }, username, password) =>
      Effect.suspend(() => {
        const given: Credentials = {
          tenant: broker.options.current.tenant,
          clientId,
          username,
          password,
          certificateCommonName: connection.peerCertificate?.commonName,
          address: connection.remoteAddress
        }
        const located = tenancy?.locate(given) ?? given
        if (located instanceof AuthenticationFailed) return Effect.fail(located)
        const { tenant, address, username: user } = located
        return bans.banned({ tenant, clientId, address, user }, Date.now()) === undefined
          ? Effect.succeed(located)
          : Effect.fail(new AuthenticationFailed({ reason: "not-authorized", message: "banned" }))
      })

    const refused: LoginService["refused"] = ({ client, clientId, connection }, { message }) =>
      Effect.sync(() => {
        const tenant = client?.principal.tenant ?? broker.options.current.tenant
        if (clientId !== "")
          errors?.note({ tenant, clientId, address: connection.remoteAddress }, "Kafka client refused", message)
      })

    const admit: LoginService["admit"] = (session, principal) =>
      Effect.all([topics.of(principal.tenant), groups.of(principal.tenant)]).pipe(
        Effect.flatMap(([tenantTopics, tenantGroups]) => {
          const subject: Subject = { principal, clientId: session.clientId, address: session.connection.remoteAddress }
          const client: Client = {
            principal,
            permissions: authorizer.permissions(subject),
            rate: quotas?.rate(principal.tenant),
            recordRules: messaging?.recordRules?.bind(messaging),
            topics: tenantTopics,
            groups: tenantGroups,
            coordinates: (groupId) => tenantGroups.has(groupId),
            isManager: () => isSuperuser(principal) || authenticator.open()
          }
          // It may have changed while the password was checked.
          if (!mayStay(subject)) return Effect.fail(noLonger)
          if (isCrowded(session, principal.tenant)) return Effect.fail(crowded)
          session.client = client
          admitted.set(session, subject)
          session.connection.established()
          return Effect.void
        }),
        Effect.catchAll((error) =>
          error instanceof AuthenticationFailed
            ? Effect.fail(error)
            : Effect.zipRight(
                Effect.logError("the topics or groups of a tenant cannot be opened", error),
                Effect.fail(unavailable)
              )
        )
      )

    return {
      credentials,
      admit,
      refused,
      clients,
      clientCount: () => admitted.size,
      left: (session) => void admitted.delete(session),
      plain: (session) =>
        credentials(session, undefined, undefined).pipe(
          Effect.flatMap((given) => authenticator.authenticate(given)),
          Effect.flatMap((principal) => admit(session, principal)),
          Effect.tapError((why) => refused(session, why))
        )
    }
  })
)

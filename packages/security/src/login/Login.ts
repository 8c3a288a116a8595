/**
 * The login of every protocol. A protocol parses credentials, calls this, and maps a `LoginRefused` to its own code.
 *
 * 1. `authenticate` or `exchange` finds the tenant, checks bans and gives a principal.
 * 2. `admit` gives the principal its permissions and limits. It is synchronous, and checks bans and users again: call it after all waiting.
 * 3. `connect` counts the connection against the tenant's quota and reports when its login expires.
 */
import type { UsedRight } from "@effectmq/schemas/admin/UsedRight"
import { currentRequester } from "@effectmq/runtime/scheduler/FairQueue"
import * as Context from "effect/Context"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { AuthenticationFailed, Authenticator, type Credentials, hasPassword, type Principal } from "../Authenticator.js"
import { Authorizer, type Permissions, type Subject } from "../Authorizer.js"
import { Bans } from "../Bans.js"
import { requesterOf } from "../core/Address.js"
import { ClientRate } from "../rates/core/ClientRate.js"
import type { RateLimiter } from "../rates/core/RateLimiter.js"
import { type Certified, withoutCertificate } from "../authentication/certificateUser.js"
import { checkImmediately } from "../authentication/ImmediateCheck.js"
import { atTime } from "../authentication/atTime.js"
import { RecordingPermissions } from "../acl/RecordingPermissions.js"
import { failureReporter, hasFailed, PartGuard } from "../guards/PartGuard.js"
import type { FollowRights } from "../core/RightsChange.js"
import { type Rights, type RightsLoss, type RightsPorts, rightsOf } from "./Rights.js"
import { type CertificatePlace, Tenancy } from "../Tenancy.js"
import type { TenantAccount } from "../accounts/core/TenantAccount.js"
import type { TenantAccounts } from "../accounts/TenantAccounts.js"
import { accountsOf, none as noQuotas, TenantQuotas, type TenantQuotasService } from "../TenantQuotas.js"
import { withGuardedParts } from "./guardedParts.js"

export class LoginRefused extends Data.TaggedError("LoginRefused")<{
  readonly reason: AuthenticationFailed["reason"] | "banned" | "quota-exceeded"
  readonly message: string
  /** The client's tenant if that is known, else the listener's. */
  readonly tenant: string
  /** Too many logins are waiting, so the credentials were not checked. The client must be told to try again. */
  readonly isOverloaded?: boolean | undefined
}> {}

/**
 * Called for each connection that `Login.connect` admits. The returned function is called when it ends. A failure of either is logged.
 * `current` gives the subject of the connection's latest login.
 */
export type WatchConnection = (subject: Subject, current?: () => Subject) => () => void

export class ConnectionWatcher extends Context.Reference("@effectmq/security/Login/ConnectionWatcher", {
  defaultValue: (): WatchConnection | undefined => undefined
}) {}

const guardedWatcher = Effect.map(
  Effect.all([ConnectionWatcher, failureReporter]),
  ([watch, report]): WatchConnection | undefined => {
    const guard = new PartGuard("ConnectionWatcher", report)
    const ignore = () => {}
    return (
      watch &&
      guard.around(
        "watch",
        (subject: Subject, current?: () => Subject) => guard.around("end", watch(subject, current), ignore),
        () => ignore
      )
    )
  }
)

export interface LoginPorts extends RightsPorts {
  readonly watch?: WatchConnection | undefined
  readonly quotas?: TenantQuotasService | undefined
  readonly nowMs: () => number
}

/** What every protocol needs for its logins. */
export type LoginNeeds = Authenticator | Authorizer | Bans | Tenancy | TenantQuotas

export const loginPorts: Effect.Effect<LoginPorts, never, LoginNeeds> = Effect.map(
  withGuardedParts(
    Effect.all({
      authenticator: Authenticator,
      authorizer: Authorizer,
      bans: Bans,
      tenancy: Tenancy,
      quotas: TenantQuotas,
      watch: guardedWatcher
    })
  ),
  ({ quotas, ...ports }) => ({ ...ports, quotas: quotas === noQuotas ? undefined : quotas, nowMs: () => Date.now() })
)

/** For a protocol that names the tenant apart from the user name, as AMQP names a virtual host. */
export interface NamedTenant {
  readonly tenant: string
  /** Whether the tenant has a user with the client's name, or an identity provider decides that. */
  readonly hasUser: boolean
}

export interface LoginExchange {
  /** The last step gives the principal. */
  step(
    data: Uint8Array
  ): Effect.Effect<{ readonly data: Uint8Array | undefined; readonly principal: Principal | undefined }, LoginRefused>
}

/** The login of one open connection. */
export interface ClientLogin {
  readonly subject: Subject
  /** The same object after `renew`. */
  readonly permissions: Permissions
  /** The client's limits and its tenant's. */
  readonly rate: RateLimiter | undefined
  readonly account: TenantAccount
  usedRights(): Iterable<UsedRight>
  /** The client has authenticated again. It must be the same user. */
  renew(principal: Principal): LoginRefused | undefined
  /** Safe to call twice. */
  close(): void
}

export interface ConnectOptions {
  readonly onExpired: () => void
  /** Default: the tenant's quota. */
  readonly connectionsMax?: number | undefined
  /** The answer of `claimConnection`. */
  readonly isGranted?: boolean | undefined
}

export const isSameUser = (left: Principal, right: Principal): boolean => left.tenant === right.tenant && left.user === right.user

const refusedIn =
  ({ tenant }: Credentials) =>
  ({ isOverloaded, message, reason }: AuthenticationFailed) =>
    new LoginRefused({ reason, message, tenant, ...(isOverloaded && { isOverloaded }) })

const banned = (tenant: string) => new LoginRefused({ reason: "banned", message: "banned", tenant })

const unavailable = (tenant: string) =>
  new LoginRefused({ reason: "unavailable", message: "authentication is temporarily unavailable", tenant })

const notAuthorized = (tenant: string, message: string) => new LoginRefused({ reason: "not-authorized", message, tenant })

/** A bug in an adapter refuses one client. */
const orUnavailable = <A>(tenant: string, effect: () => Effect.Effect<A, LoginRefused>): Effect.Effect<A, LoginRefused> =>
  Effect.catchDefect(Effect.suspend(effect), (defect) =>
    Effect.andThen(Effect.logError("a login failed", defect), Effect.fail(unavailable(tenant)))
  )

/**
 * In another tenant, a certificate counts only if it has chosen none and that tenant has its user. A client without a name is not
 * anonymous there.
 */
const inNamedTenant = (given: Credentials, { hasUser, tenant }: NamedTenant): Credentials => {
  if (tenant === given.tenant) return given
  const keepsCertificate = hasUser && given.certificate?.tenant === undefined
  return { ...given, tenant, username: given.username ?? "", ...(!keepsCertificate && withoutCertificate) }
}

/** Hashes and requests to a provider wait in the queue of the client's tenant and address. */
const inFairTurn = <A, E>({ address, tenant }: Credentials, effect: Effect.Effect<A, E>): Effect.Effect<A, E> =>
  Effect.provideService(effect, currentRequester, requesterOf(tenant, address))

export class Login {
  readonly onChange: FollowRights
  private readonly rights: Rights
  private readonly accounts: TenantAccounts

  constructor(private readonly ports: LoginPorts) {
    this.rights = rightsOf(ports)
    this.accounts = accountsOf(ports.quotas ?? noQuotas)
    this.onChange = this.rights.onChange
  }

  /** `given.tenant` is the listener's. */
  authenticate(given: Credentials, named?: NamedTenant): Effect.Effect<Principal, LoginRefused> {
    return orUnavailable(named?.tenant ?? this.tenantOf(given), () =>
      Effect.flatMap(this.locate(given, named), (credentials) =>
        Effect.mapError(inFairTurn(credentials, this.ports.authenticator.authenticate(credentials)), refusedIn(credentials))
      )
    )
  }

  /** The result of `authenticate` if it is known without waiting. Otherwise this has no effect, and returns undefined. */
  authenticateNow(given: Credentials): Principal | LoginRefused | undefined {
    const credentials = this.locateNow(given)
    if (credentials instanceof LoginRefused) return credentials
    const result = checkImmediately(this.ports.authenticator, credentials)
    return result instanceof AuthenticationFailed ? refusedIn(credentials)(result) : result
  }

  /** Renews the login of an open connection with a new password or token of the same user. Review what the client is doing afterwards. */
  renewWith(client: ClientLogin, secret: Uint8Array, listener: string): Effect.Effect<void, LoginRefused> {
    const { address, clientId, principal } = client.subject
    const { external, tenant, user: username } = principal
    const isToken = this.ports.authenticator
      .providersOf?.(listener)
      .some(({ name, takes }) => takes === "token" && name === external?.provider)
    const credentials = {
      tenant,
      clientId,
      username,
      password: secret,
      certificateCommonName: undefined,
      address,
      listener,
      isToken
    }
    return Effect.flatMap(
      this.authenticate(credentials, { tenant, hasUser: false }),
      (renewed) => client.renew(renewed) ?? Effect.void
    )
  }

  /** The tenant that a client asks for, before it is authenticated. */
  tenantOf(given: Pick<Credentials, "tenant" | "username"> & Partial<Certified>): string {
    const tenant = this.tenantOfCertificate(given) ?? given.tenant
    return this.ports.tenancy?.tenantOf(tenant === given.tenant ? given : { ...given, tenant }) ?? tenant
  }

  /** The tenant that the client's certificate chooses, if any. */
  tenantOfCertificate(given: Pick<Credentials, "tenant"> & Partial<Certified>): string | undefined {
    const place = this.placeOf(given, given.tenant)
    return place !== undefined && "tenant" in place ? place.tenant : undefined
  }

  /** Whether clients of that listener can log in by OAUTHBEARER. */
  takesTokens(listener: string): boolean {
    return this.ports.authenticator.providersOf?.(listener).some(({ takes }) => takes === "token") === true
  }

  /** Begins a challenge-response method, such as SCRAM. */
  exchange(method: string, given: Credentials): Effect.Effect<LoginExchange, LoginRefused> {
    return orUnavailable(this.tenantOf(given), () =>
      Effect.flatMap(this.locate(given, undefined, true), (credentials) =>
        Effect.mapBoth(this.ports.authenticator.exchange(method, credentials), {
          onFailure: refusedIn(credentials),
          onSuccess: (begun): LoginExchange => ({
            step: (data) => orUnavailable(credentials.tenant, () => Effect.mapError(begun.step(data), refusedIn(credentials)))
          })
        })
      )
    )
  }

  /** Ties a principal, such as one that another node has authenticated, to its user: the login ends with the user or its password. */
  adopt(principal: Principal, proof?: string): Principal {
    return this.ports.authenticator.adopt?.(principal, proof) ?? principal
  }

  admit(subject: Subject): Permissions | LoginRefused {
    const { tenant } = subject.principal
    const loss = this.lossOf(subject)
    const { authenticator, authorizer, bans } = this.ports
    if (loss === undefined) {
      const permissions = authorizer.permissions(subject)
      return hasFailed(permissions) ? unavailable(tenant) : permissions
    }
    if (hasFailed(bans) || hasFailed(authenticator)) return unavailable(tenant)
    return loss.reason === "banned" ? banned(tenant) : notAuthorized(tenant, "the login is no longer valid")
  }

  /** See `TenantAccount.claimConnection`. Call `connect` next, without waiting in between. */
  claimConnection(tenant: string): Effect.Effect<boolean | undefined> {
    return Effect.callback((resume) => this.accounts.of(tenant).claimConnection((isGranted) => resume(Effect.succeed(isGranted))))
  }

  /** Admits, too. MQTT counts sessions instead, because a take-over needs no further place. */
  connect(first: Subject, { connectionsMax, isGranted, onExpired }: ConnectOptions): ClientLogin | LoginRefused {
    const { quotas } = this.ports
    const { tenant } = first.principal
    const admitted = this.admit(first)
    if (admitted instanceof LoginRefused) return admitted
    const account = this.accounts.of(tenant)
    if (account.refusesConnection(isGranted, connectionsMax)) {
      return new LoginRefused({ reason: "quota-exceeded", message: "the tenant's client limit is reached", tenant })
    }
    account.addConnections(1)
    const permissions = new RecordingPermissions(admitted)
    let stopTimer = this.whenExpired(first.principal, onExpired)
    let isOpen = true
    const reportEnd = this.ports.watch?.(first, (): Subject => client.subject)
    const client = {
      subject: first,
      permissions,
      rate: quotas && new ClientRate(quotas.rate(tenant), quotas.clientLimits),
      account,
      usedRights: () => permissions.used(),
      renew: (principal: Principal) => {
        if (!isOpen || !isSameUser(principal, first.principal))
          return notAuthorized(tenant, "a connection cannot change its user")
        const subject = { ...first, principal }
        const renewed = this.admit(subject)
        if (renewed instanceof LoginRefused) return renewed
        client.subject = subject
        permissions.inner = renewed
        stopTimer?.()
        stopTimer = this.whenExpired(principal, onExpired)
        return undefined
      },
      close: () => {
        if (!isOpen) return
        account.addConnections(-1)
        isOpen = false
        stopTimer?.()
        permissions.inner.withdraw?.()
        reportEnd?.()
      }
    }
    return client
  }

  /** Why an admitted client may not stay; undefined if it may. */
  lossOf(subject: Subject): RightsLoss | undefined {
    return this.rights.lossOf(subject, this.ports.nowMs())
  }

  /** Returns how to cancel; undefined if the principal does not expire. */
  whenExpired({ expiresAtMs }: Principal, task: () => void): (() => void) | undefined {
    return expiresAtMs === undefined ? undefined : atTime(expiresAtMs, this.ports.nowMs, task)
  }

  private placeOf({ certificate, certificateCommonName }: Partial<Certified>, asked: string): CertificatePlace | undefined {
    if (certificate === undefined) return undefined
    const { authenticator, tenancy } = this.ports
    return tenancy?.placeCertificate?.(
      certificate,
      authenticator.certificateUser?.({ certificate, certificateCommonName }),
      asked
    )
  }

  /** Moves the credentials into the tenant that their certificate chooses. A certificate that cannot log in leaves a password in force. */
  private placed(given: Credentials, asked: string, hasSecret: boolean): Credentials | LoginRefused {
    const place = this.placeOf(given, asked)
    if (place === undefined || given.certificate === undefined) return given
    if ("refusal" in place) return hasSecret ? { ...given, ...withoutCertificate } : notAuthorized(asked, place.refusal)
    const { tenant } = place
    return tenant === undefined ? given : { ...given, tenant, certificate: { ...given.certificate, tenant }, isTenantNamed: true }
  }

  private locate(given: Credentials, named?: NamedTenant, hasSecret?: boolean): Effect.Effect<Credentials, LoginRefused> {
    const credentials = this.locateNow(given, named, hasSecret)
    return credentials instanceof LoginRefused ? Effect.fail(credentials) : Effect.succeed(credentials)
  }

  /** The credentials in the client's tenant. A banned client costs no password check. */
  private locateNow(given: Credentials, named?: NamedTenant, hasSecret = hasPassword(given)): Credentials | LoginRefused {
    const { bans, nowMs, tenancy } = this.ports
    const placed = this.placed(given, named?.tenant ?? given.tenant, hasSecret)
    if (placed instanceof LoginRefused) return placed
    const credentials = named === undefined ? (tenancy?.locate(placed) ?? placed) : inNamedTenant(placed, named)
    if (credentials instanceof AuthenticationFailed) return refusedIn(given)(credentials)
    const { address, clientId, tenant, username: user } = credentials
    const isBanned = (name: string | undefined) => bans.banned({ tenant, clientId, address, user: name }, nowMs()) !== undefined
    // A certificate without a user may be admitted anonymously, and its principal then has no name to ban.
    const certified = this.ports.authenticator.certificateUser?.(credentials) ?? user
    if (isBanned(user) || (certified !== user && isBanned(certified)))
      return hasFailed(bans) ? unavailable(tenant) : banned(tenant)
    return named === undefined && user !== given.username ? { ...credentials, isTenantNamed: true } : credentials
  }
}

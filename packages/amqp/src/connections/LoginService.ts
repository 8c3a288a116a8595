/**
 * The shared login as AMQP needs it. Clients log in before they name a virtual host, so a login is good if one tenant has that user with that password;
 * `open` then asks the tenant of the host, and refuses who is not one of its users.
 */
import type { PeerCertificate } from "@effectmq/network/connections/Connection"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { hostOfTenant, tenantOfHost } from "@effectmq/schemas/VirtualHostName"
import type { Principal } from "@effectmq/security/Authenticator"
import { whenKnown } from "@effectmq/security/Authorizer"
import { type ClientLogin, Login, type LoginPorts, LoginRefused } from "@effectmq/security/login/Login"
import type { RecentErrorsService } from "@effectmq/security/RecentErrors"
import type * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type {
  HostElsewhere,
  LoggedIn,
  LoginRequest,
  OpenedHost,
  OpenRefusal,
  PortableLogin,
  RelayedClient,
  SecretUpdated
} from "./ConnectionContext.js"
import { tooManyLogins } from "./tooManyLogins.js"
import { countOf, type DefinitionsService } from "../Definitions.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import { binderOf } from "../topology/Binders.js"
import type { ClientTotals } from "../access/ClientCounts.js"
import { UserUsage } from "../access/UserUsage.js"
import { nameRights } from "../access/NameRights.js"
import type { HostHomes } from "../hosts/HostHomes.js"

export interface LoginParts extends LoginPorts {
  readonly definitions: DefinitionsService
  /** Remembers who was refused, for who asks why. */
  readonly errors?: RecentErrorsService | undefined
  readonly defaultTenant: () => string
  /** Where the virtual hosts are; all of them here where it is not given. */
  readonly homes?: Pick<HostHomes, "of">
  /** Whether `host` has a mirror. Without one, the client is served by the home or relayed there. */
  readonly mirror: (tenant: string) => Effect.Effect<boolean>
  readonly isStopping: () => boolean
  /** Opens the virtual host of a tenant; undefined: it cannot be opened. */
  readonly host: (tenant: string) => Effect.Effect<VirtualHost | undefined>
}

/** A refused login is answered late, and as late whatever was wrong. */
const refusedDelayMs = 1000

/**
 * The user name decides in which tenant's queue a login waits. If only the logins of a crowded queue were turned away, the answer would reveal
 * that a name belongs to another tenant. So for this time after a login was turned away, wrong passwords get the same answer.
 */
const overloadLingersMs = 10_000

/** A password is checked in each tenant that has the user. Where more have it, it is checked at `open`, in the one that is asked for. */
const triedTenantsMax = 3

/** How long a client waits for a virtual host that no node has yet. */
const undecidedMsMax = 10_000
const againMs = 100

const refusalOf = ({ username = "" }: LoginRequest, host: string) => `access to vhost '${host}' refused for user '${username}'`

const listenerOf = ({ transport }: LoginRequest): string => (transport === undefined ? "amqp" : `amqp.${transport}`)

/** A client that disconnects during the check gives up its place in the queue. Nothing has been taken for it yet, so its whole fiber ends. */
const whileConnected = <A, E>({ waiter }: LoginRequest, check: Effect.Effect<A, E>): Effect.Effect<A, E> =>
  waiter === undefined
    ? check
    : Effect.withFiber((fiber) => {
        waiter.cancelLogin = () => fiber.interruptUnsafe()
        return Effect.ensuring(
          check,
          Effect.sync(() => (waiter.cancelLogin = undefined))
        )
      })

/** It fails only if too many logins are waiting, so that the password could not be checked. */
type Checked = Effect.Effect<Option.Option<Principal>, LoginRefused>

const overloaded: OpenRefusal = { refused: tooManyLogins, isPassing: true }

export const makeLogin = (parts: LoginParts, services: Context.Context<never>) => {
  const run = Effect.runForkWith(services)
  const login = new Login(parts)
  const users = new UserUsage((name) => parts.definitions.userLimits(name))

  let overloadedUntilMs = 0

  /** `isExternal`: an identity provider has admitted the client in another tenant, and decides about this one too. */
  const authenticate = (tenant: string, request: LoginRequest, isExternal = false): Checked => {
    const { address, certificate, clientId, password, username } = request
    const hasUser = certificate !== undefined && (isExternal || parts.definitions.tenantsOfUser(username ?? "").includes(tenant))
    const credentials = {
      tenant: parts.defaultTenant(),
      clientId,
      username,
      password,
      certificateCommonName: certificate?.commonName,
      certificate,
      address,
      listener: listenerOf(request)
    }
    return Effect.matchEffect(whileConnected(request, login.authenticate(credentials, { tenant, hasUser })), {
      onSuccess: Effect.succeedSome,
      onFailure: (refusal) => (refusal.isOverloaded === true ? Effect.fail(refusal) : Effect.succeedNone)
    })
  }

  const updateSecret = (client: ClientLogin, request: LoginRequest, password: Buffer, done: SecretUpdated): Effect.Effect<void> =>
    Effect.match(whileConnected(request, login.renewWith(client, password, listenerOf(request))), {
      onSuccess: () => done(true),
      onFailure: ({ isOverloaded, message }) => {
        noteRefused(client.subject.principal.tenant, request, `the new secret was refused: ${message}`)
        done(false, isOverloaded)
      }
    })

  /** Who the client is in the first tenant that knows it. */
  const find = (request: LoginRequest, known: ReadonlyArray<string>): Checked => {
    // A user of some tenant must not hide the one of that name whom an identity provider knows.
    const hasProviders = (parts.authenticator.providersOf?.(listenerOf(request)).length ?? 0) > 0
    const tenants = known.length === 0 || hasProviders ? new Set([...known, parts.defaultTenant()]) : known
    return Effect.gen(function* () {
      let unchecked: LoginRefused | undefined
      for (const tenant of tenants) {
        const found = yield* Effect.result(authenticate(tenant, request))
        // The overload of one tenant must not keep out the users of another.
        if (found._tag === "Failure") unchecked = found.failure
        else if (Option.isSome(found.success)) return found.success
      }
      return unchecked === undefined ? Option.none() : yield* unchecked
    })
  }

  const noteRefused = (tenant: string, { address, clientId }: LoginRequest, why: string): void =>
    parts.errors?.note({ tenant, clientId, address }, "AMQP client refused", why)

  const elsewhere = (
    tenant: string,
    principal: Principal,
    untilMs = performance.now() + undecidedMsMax
  ): Effect.Effect<HostElsewhere | OpenRefusal | undefined> =>
    Effect.gen(function* () {
      const isLost = parts.homes?.of(tenant).is === "lost"
      if (!isLost && (yield* parts.mirror(tenant))) return undefined
      const home = parts.homes?.of(tenant) ?? { is: "here" }
      const name = hostOfTenant(tenant, parts.defaultTenant())
      const later = (why: string) => ({ refused: `vhost '${name}' ${why}: try again later`, isPassing: true })
      if (home.is === "here") return undefined
      if (home.is === "there") return { home: home.target, principal }
      if (home.is === "lost") return later(`is on node ${home.nodeId}, which is offline`)
      if (performance.now() >= untilMs) return later("has no node yet")
      return yield* Effect.delay(elsewhere(tenant, principal, untilMs), againMs)
    })

  /** An outside service may decide who uses a virtual host, which the client names only after its login. */
  const entersHost = (request: LoginRequest, principal: Principal, virtualHost: string): Effect.Effect<boolean> => {
    const { address, clientId } = request
    const permissions = parts.authorizer.permissions({ principal, clientId, address, virtualHost })
    const check = () => permissions.entersHost?.() !== false
    const learning = Effect.onInterrupt(
      Effect.promise(async () => whenKnown(permissions, check)),
      () => Effect.sync(() => permissions.withdraw?.())
    )
    return Effect.map(whileConnected(request, learning), check)
  }

  const open = (
    request: LoginRequest,
    first: Principal,
    name: string,
    onExpired = () => {}
  ): Effect.Effect<OpenedHost | OpenRefusal | HostElsewhere> =>
    Effect.gen(function* () {
      const tenant = tenantOfHost(name, parts.defaultTenant())
      if (countOf(parts.definitions, tenant) === undefined) return { refused: `vhost ${name} not found` }
      const principal =
        first.tenant === tenant
          ? first
          : Option.getOrUndefined(yield* authenticate(tenant, request, first.external !== undefined))
      const refused = refusalOf(request, name)
      if (principal?.tenant !== tenant) return { refused }
      // A certificate that the provider does not know in this tenant must not enter it anonymously.
      if (first.external !== undefined && principal.user === undefined && tenant !== parts.defaultTenant()) return { refused }
      const isJudged = principal.grant !== undefined || principal.origin !== undefined
      if (isJudged && !(yield* entersHost(request, principal, name))) return { refused }
      const there = yield* elsewhere(tenant, principal)
      if (there !== undefined) return there
      const host = yield* parts.host(tenant)
      if (host === undefined) return { refused: `vhost '${name}' is down` }
      const subject = { principal, clientId: request.clientId, address: request.address, virtualHost: host.name }
      const { user = "" } = principal
      const cluster = host.peers?.clientCounts
      const totals =
        cluster &&
        (yield* awaitCallback<ClientTotals | undefined>((resume) =>
          cluster.connect(user, (counted) => resume(Effect.succeed(counted)))
        ))
      const refuse = (refusal: OpenRefusal): OpenRefusal => {
        cluster?.change(user, -1, 0)
        return refusal
      }
      const isGranted = yield* login.claimConnection(tenant)
      if (parts.isStopping() || (cluster !== undefined && (totals === undefined || host.router.gate.isStopped)))
        return refuse({ refused: `vhost '${name}' is down: try again later`, isPassing: true })
      const overLimit = principal.user === undefined ? undefined : users.refusalOf(user, (totals?.connections ?? 1) - 1)
      if (overLimit !== undefined) return refuse({ refused: `${refused}: ${overLimit}` })
      const connectionsMax = parts.definitions.connectionsMax(tenant)
      const isFull = (totals?.hostConnections ?? 0) > (connectionsMax ?? Number.POSITIVE_INFINITY)
      const client = login.connect(subject, { connectionsMax: isFull ? 0 : connectionsMax, isGranted, onExpired })
      if (client instanceof LoginRefused) {
        return refuse({
          refused: client.reason === "quota-exceeded" ? `${refused}: connection limit (${connectionsMax}) is reached` : refused
        })
      }
      const usage = principal.user === undefined ? undefined : users.addConnection(user, cluster)
      const binder = () => {
        const { external, superuser, user } = client.subject.principal
        return superuser || parts.authenticator.open() ? undefined : binderOf(user, request.clientId, external)
      }
      let hasLeft = false
      host.clientCount++
      return {
        host,
        principal: () => client.subject.principal,
        mayImpersonate: () => parts.definitions.mayImpersonate?.(client.subject.principal) === true,
        rights: nameRights(client.permissions, (topic) => host.rewritten(topic), binder),
        tenant,
        get binder() {
          return binder()
        },
        rate: client.rate,
        account: client.account,
        usedRights: client.usedRights,
        updateSecret: (secret: Buffer, done: SecretUpdated) => void run(updateSecret(client, request, secret, done)),
        mechanism: request.mechanism || undefined,
        usage,
        portableLogin: () => {
          // During a move, both processes count the connection. That must not use up a limit, or look like a second login to a watcher.
          const isCounted = cluster?.isLimited(user) !== false || client.account.quota().connectionsMax !== undefined
          const { adopt, holds, proofOf } = parts.authenticator
          if (isCounted || parts.watch !== undefined || (holds !== undefined && adopt === undefined)) return undefined
          const { principal } = client.subject
          return { principal, proof: proofOf?.call(parts.authenticator, principal), mechanism: request.mechanism }
        },
        left: () => {
          if (hasLeft) return
          hasLeft = true
          host.clientCount--
          usage?.close()
          cluster?.change(user, -1, 0)
          client.close()
        },
        holds: () => login.lossOf(client.subject) === undefined
      }
    }).pipe(Effect.orElseSucceed(() => overloaded))

  /** Of a client whose password is not checked yet. A refusal does not tell whether there is such a virtual host. */
  const checkedAtOpen = (request: LoginRequest): LoggedIn => ({
    open: (name, opened, onExpired) => {
      const asked = tenantOfHost(name, parts.defaultTenant())
      const tenant = parts.definitions.tenants().includes(asked) ? asked : parts.defaultTenant()
      const answer = Effect.gen(function* () {
        const found = yield* authenticate(tenant, request)
        const refusal = { refused: refusalOf(request, name) }
        return Option.isSome(found)
          ? yield* open(request, found.value, name, onExpired)
          : yield* Effect.delay(Effect.succeed(refusal), refusedDelayMs)
      }).pipe(
        Effect.orElseSucceed(() => overloaded),
        Effect.tap((answer) => Effect.sync(() => "refused" in answer && noteRefused(tenant, request, answer.refused)))
      )
      run(Effect.map(answer, opened))
    }
  })

  const tenantOfCertificate = (certificate: PeerCertificate | undefined): string | undefined =>
    login.tenantOfCertificate({ tenant: parts.defaultTenant(), certificate, certificateCommonName: certificate?.commonName })

  /** The tenants in which the client may be able to log in. */
  const candidatesOf = ({ certificate, username }: LoginRequest): ReadonlyArray<string> => {
    const chosen = tenantOfCertificate(certificate)
    if (chosen !== undefined) return [chosen]
    return username === undefined ? [] : parts.definitions.tenantsOfUser(username)
  }

  return {
    onChange: login.onChange,
    userOfCertificate: (given: PeerCertificate): string | undefined => {
      const certificate = { ...given, tenant: tenantOfCertificate(given) }
      return parts.authenticator.certificateUser?.({ certificate, certificateCommonName: given.commonName }) ?? given.commonName
    },
    relayed: (
      { clientId, mechanism = "", principal, proof }: PortableLogin & Pick<RelayedClient, "clientId">,
      address: string,
      transport?: string
    ): LoggedIn => ({
      open: (name, opened, onExpired) => {
        const request = {
          username: principal.user,
          password: undefined,
          mechanism,
          address,
          clientId,
          transport
        }
        run(Effect.map(open(request, login.adopt(principal, proof), name, onExpired), opened))
      }
    }),
    login: (request: LoginRequest, done: (loggedIn: LoggedIn | undefined, isOverloaded?: boolean) => void): void => {
      const known = candidatesOf(request)
      if (known.length > triedTenantsMax) return done(checkedAtOpen(request))
      const refuse = Effect.delay(
        Effect.sync(() => done(undefined, performance.now() < overloadedUntilMs)),
        refusedDelayMs
      )
      const answer = Effect.flatMap(find(request, known), (found) => {
        if (Option.isNone(found)) {
          noteRefused(
            parts.defaultTenant(),
            request,
            `wrong user name or password, or banned: user ${request.username ?? "none"}`
          )
          return refuse
        }
        const loggedIn: LoggedIn = {
          open: (name, opened, onExpired) => {
            const answered = Effect.tap(open(request, found.value, name, onExpired), (answer) =>
              Effect.sync(() => {
                if ("refused" in answer) noteRefused(found.value.tenant, request, answer.refused)
              })
            )
            run(Effect.map(answered, opened))
          }
        }
        return Effect.sync(() => done(loggedIn))
      })
      const turnAway = ({ message, tenant }: LoginRefused) =>
        Effect.suspend(() => {
          noteRefused(tenant, request, message)
          overloadedUntilMs = performance.now() + overloadLingersMs
          return refuse
        })
      run(Effect.tapCause(Effect.catch(answer, turnAway), (cause) => Effect.logError("an AMQP login failed", cause)))
    }
  }
}

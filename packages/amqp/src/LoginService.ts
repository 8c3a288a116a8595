/**
 * Lets AMQP clients in. They log in before they name a virtual host, so a login is good if one tenant has that user with that password;
 * `open` then asks the tenant of the host, and refuses who is not one of its users.
 */
import type { AuthenticatorService, Principal } from "@effectmq/security/Authenticator"
import type { AuthorizerService } from "@effectmq/security/Authorizer"
import type { BansService } from "@effectmq/security/Bans"
import type { RecentErrorsService } from "@effectmq/security/RecentErrors"
import type { TenancyService } from "@effectmq/security/Tenancy"
import type { TenantQuotasService } from "@effectmq/security/TenantQuotas"
import { rightsOf } from "@effectmq/security/Rights"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Runtime from "effect/Runtime"
import type {
  HostElsewhere,
  LoggedIn,
  LoginRequest,
  OpenedHost,
  OpenRefusal,
  RelayedClient
} from "./connection/ConnectionContext.js"
import type { DefinitionsService } from "./Definitions.js"
import type { VirtualHost } from "./exchanges/VirtualHost.js"
import { nameRights } from "./NameRights.js"
import { hostOfTenant, tenantOfHost } from "./VirtualHostName.js"
import type { HostHomes } from "./cluster/HostHomes.js"

export interface LoginParts {
  readonly authenticator: AuthenticatorService
  readonly authorizer: AuthorizerService
  readonly bans: BansService
  readonly tenancy: TenancyService | undefined
  readonly definitions: DefinitionsService
  readonly quotas?: TenantQuotasService | undefined
  /** Remembers who was refused, for who asks why. */
  readonly errors?: RecentErrorsService | undefined
  readonly defaultTenant: () => string
  readonly nowMs: () => number
  /** Where the virtual hosts are; all of them here where it is not given. */
  readonly homes?: Pick<HostHomes, "of">
  /** Opens the virtual host of a tenant; undefined: it cannot be opened. */
  readonly host: (tenant: string) => Effect.Effect<VirtualHost | undefined>
}

/** A refused login is answered late, and as late whatever was wrong. */
const refusedDelayMs = 1000

/** How long a client waits for a virtual host that no node has yet. */
const undecidedMsMax = 10_000
const againMs = 100

export const makeLogin = (parts: LoginParts, runtime: Runtime.Runtime<never>) => {
  const run = Runtime.runFork(runtime)
  const rights = rightsOf(parts)

  const connectionsByTenant = new Map<string, number>()
  const count = (tenant: string, difference: 1 | -1): void => {
    connectionsByTenant.set(tenant, (connectionsByTenant.get(tenant) ?? 0) + difference)
  }

  const authenticate = (tenant: string, request: LoginRequest): Effect.Effect<Option.Option<Principal>> => {
    const { address, certificateCommonName, clientId, password, username } = request
    if (parts.bans.banned({ tenant, clientId, address, user: username }, parts.nowMs()) !== undefined) return Effect.succeedNone
    return Effect.option(
      parts.authenticator.authenticate({ tenant, clientId, username, password, certificateCommonName, address })
    )
  }

  /** Who the client is in the first tenant that knows it. */
  const find = (request: LoginRequest): Effect.Effect<Option.Option<Principal>> => {
    const known = request.username === undefined ? [] : parts.definitions.tenantsOfUser(request.username)
    const tenants = known.length === 0 ? [parts.defaultTenant()] : known
    return Effect.reduce(tenants, Option.none<Principal>(), (found, tenant) =>
      Option.isSome(found) ? Effect.succeed(found) : authenticate(tenant, request)
    )
  }

  const noteRefused = (tenant: string, { address, clientId }: LoginRequest, why: string): void =>
    parts.errors?.note({ tenant, clientId, address }, "AMQP client refused", why)

  const elsewhere = (
    tenant: string,
    principal: Principal,
    waitedMs = 0
  ): Effect.Effect<HostElsewhere | OpenRefusal | undefined> =>
    Effect.suspend(() => {
      const home = parts.homes?.of(tenant) ?? { is: "here" }
      const name = hostOfTenant(tenant, parts.defaultTenant())
      const later = (why: string) => Effect.succeed({ refused: `vhost '${name}' ${why}: try again later`, isPassing: true })
      if (home.is === "here") return Effect.succeed(undefined)
      if (home.is === "there") return Effect.succeed({ home: home.target, principal })
      if (home.is === "lost") return later(`is on node ${home.nodeId}, which is lost`)
      if (waitedMs >= undecidedMsMax) return later("has no node yet")
      return Effect.delay(elsewhere(tenant, principal, waitedMs + againMs), againMs)
    })

  const open = (request: LoginRequest, first: Principal, name: string): Effect.Effect<OpenedHost | OpenRefusal | HostElsewhere> =>
    Effect.gen(function* () {
      const tenant = tenantOfHost(name, parts.defaultTenant())
      if (parts.definitions.of(tenant) === undefined) return { refused: `vhost ${name} not found` }
      const principal = first.tenant === tenant ? first : Option.getOrUndefined(yield* authenticate(tenant, request))
      if (principal === undefined) return { refused: `access to vhost '${name}' refused for user '${request.username ?? ""}'` }
      const there = yield* elsewhere(tenant, principal)
      if (there !== undefined) return there
      const max = parts.definitions.connectionsMax(tenant)
      if (max !== undefined && (connectionsByTenant.get(tenant) ?? 0) >= max) {
        return {
          refused: `access to vhost '${name}' refused for user '${request.username ?? ""}': connection limit (${max}) is reached`
        }
      }
      const host = yield* parts.host(tenant)
      if (host === undefined) return { refused: `vhost '${name}' is down` }
      count(tenant, 1)
      const subject = { principal, clientId: request.clientId, address: request.address, virtualHost: host.name }
      return {
        host,
        rights: nameRights(parts.authorizer.permissions(subject), (topic) => host.rewritten(topic)),
        rate: parts.quotas?.rate(tenant),
        left: () => count(tenant, -1),
        holds: () => rights.lossOf(subject, parts.nowMs()) === undefined
      }
    })

  return {
    onChange: rights.onChange,
    relayed: ({ clientId, principal }: RelayedClient, address: string): LoggedIn => ({
      open: (name, opened) => {
        const request = {
          username: principal.user,
          password: undefined,
          mechanism: "",
          certificateCommonName: undefined,
          address,
          clientId
        }
        run(Effect.map(open(request, principal, name), opened))
      }
    }),
    login: (request: LoginRequest, done: (loggedIn: LoggedIn | undefined) => void): void => {
      const answer = Effect.flatMap(find(request), (found) => {
        if (Option.isNone(found)) {
          noteRefused(
            parts.defaultTenant(),
            request,
            `wrong user name or password, or banned: user ${request.username ?? "none"}`
          )
          return Effect.delay(
            Effect.sync(() => done(undefined)),
            refusedDelayMs
          )
        }
        const loggedIn: LoggedIn = {
          open: (name, opened) => {
            const answered = Effect.tap(open(request, found.value, name), (answer) =>
              Effect.sync(() => {
                if ("refused" in answer) noteRefused(found.value.tenant, request, answer.refused)
              })
            )
            run(Effect.map(answered, opened))
          }
        }
        return Effect.sync(() => done(loggedIn))
      })
      run(Effect.tapErrorCause(answer, (cause) => Effect.logError("an AMQP login failed", cause)))
    }
  }
}

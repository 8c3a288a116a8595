/**
 * Those whom the `Authenticator` knows, as callers of the admin API.
 */
import * as Fiber from "effect/Fiber"
import { type Image, userOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { ManagementTag } from "@effectmq/schemas/metadata/AmqpLabels"
import { type AuthenticationFailed, Authenticator, type Credentials, type Principal } from "@effectmq/security/Authenticator"
import { Bans } from "@effectmq/security/Bans"
import { findBan } from "@effectmq/security/login/Rights"
import { managementTagOf, tenantRoleOf } from "@effectmq/security/acl/Roles"
import * as Effect from "effect/Effect"
import { mayAs } from "../AdminCaller.js"
import { type Gate, noRole, unauthorized } from "./AdminGuard.js"
import { AdminError } from "../http/AdminRequest.js"
import type { SignedIn } from "./SignIns.js"
import { IsViewCall } from "./IsViewCall.js"

const listener = "admin"

const refreshWaitMsMax = 1000

export const adminCredentials = (address: string, username?: string, secret?: string): Credentials => ({
  tenant: defaultTenant,
  clientId: "admin API",
  username,
  password: secret === undefined ? undefined : Buffer.from(secret),
  certificateCommonName: undefined,
  address,
  listener
})

/** `tenant:user` names a user of that tenant, as it does for MQTT and Kafka. Old users of the default tenant may have a colon in their name. */
export const tenantAndUser = (image: Image, login: string): { readonly tenant: string; readonly user: string } => {
  const tenant = login.slice(0, Math.max(0, login.indexOf(":")))
  return image.tenantsById.has(tenant) && userOf(image, defaultTenant, login) === undefined
    ? { tenant, user: login.slice(tenant.length + 1) }
    : { tenant: defaultTenant, user: login }
}

export const refusalOf = ({ message, reason }: AuthenticationFailed): AdminError =>
  reason === "unavailable" ? new AdminError({ status: 503, error: "Busy", message }) : unauthorized(message)

const tagOf = (image: Image, { external, tenant, user }: Principal): ManagementTag | undefined =>
  external !== undefined || user === undefined ? undefined : managementTagOf(image, tenant, user)

export const principalCallers = Effect.gen(function* () {
  const authenticator = yield* Authenticator
  const metadata = yield* Metadata
  const acceptsTags = yield* IsViewCall
  /** For as long as the login and a role hold. `followed`: see `AuthenticatorService.follow`. */
  const signedIn = (principal: Principal, followed?: Effect.Effect<Principal | undefined, AuthenticationFailed>): SignedIn => {
    const { expiresAtMs: endsAtMs = Number.POSITIVE_INFINITY, user } = principal
    let current: Principal | undefined = principal
    const caller = () => {
      if (current === undefined || authenticator.holds?.(current) === false) return undefined
      if (Date.now() >= (principal.expiresAtMs ?? endsAtMs)) return undefined
      const { external, tenant } = current
      const role = tenantRoleOf(metadata.image(), current, Date.now())
      const tag = role === undefined && acceptsTags ? tagOf(metadata.image(), current) : undefined
      if (tag !== undefined) return { role: undefined, user, tag }
      return role && { role, user, ...(tenant !== defaultTenant && { tenant }), ...(external && { external }) }
    }
    // While the provider is down or slow, the groups stay as they were.
    const refresh = followed?.pipe(
      Effect.match({
        onSuccess: (now) => {
          current = now?.user === user ? now : undefined
        },
        onFailure: ({ reason }) => {
          if (reason !== "unavailable") current = undefined
        }
      }),
      Effect.forkDetach({ startImmediately: true }),
      Effect.flatMap((asking) => Effect.timeoutOption(Effect.interruptible(Fiber.await(asking)), refreshWaitMsMax)),
      Effect.asVoid
    )
    return { caller, endsAtMs, refresh, principal: () => current }
  }
  return { authenticator, signedIn }
})

/**
 * Lets the guard refuse banned users, until the scope ends. The admin token is no user, so it can always lift a ban. Operators set bans, so a
 * ban of an address does not shut out administrators.
 */
export const enforceBans = (gate: Gate) =>
  Effect.gen(function* () {
    const bans = yield* Bans
    gate.isBanned = (caller, from) => {
      const { tenant = defaultTenant, user } = caller
      const address = mayAs(caller, "administrator") ? "" : from
      return user !== undefined && findBan(bans, { tenant, user, clientId: undefined, address }, Date.now()) !== undefined
    }
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        gate.isBanned = undefined
      })
    )
  })

/** Tells the guard whether the broker has logins, until the scope ends. */
export const followLogins = (gate: Gate) =>
  Effect.gen(function* () {
    const [authenticator, metadata] = [yield* Authenticator, yield* Metadata]
    gate.hasNoLogins = () =>
      metadata.image().usersByName.size === 0 && (authenticator.open() || authenticator.isAnonymousOnly?.() === true)
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        gate.hasNoLogins = undefined
      })
    )
  })

/** Lets the guard accept the tokens of identity providers, until the scope ends. */
export const acceptTokens = (gate: Gate) =>
  Effect.gen(function* () {
    const { authenticator, signedIn } = yield* principalCallers
    if (authenticator.providersOf?.(listener).some(({ takes }) => takes === "token") !== true) return
    // Each login has an identity object of its own, which copies of its caller share.
    const byIdentity = new WeakMap<object, SignedIn>()
    gate.tokens = {
      loginOf: ({ external }) => external && byIdentity.get(external),
      callerOf: (token, address) =>
        Effect.flatMap(
          Effect.mapError(
            authenticator.authenticate({ ...adminCredentials(address, undefined, token), isToken: true }),
            refusalOf
          ),
          (principal) => {
            const login = signedIn(principal)
            const caller = login.caller()
            if (caller === undefined) return Effect.fail(noRole)
            if (caller.external !== undefined) byIdentity.set(caller.external, login)
            return Effect.succeed(caller)
          }
        )
    }
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        gate.tokens = undefined
      })
    )
  })

/**
 * Who calls the registry's REST API, and what they may do with a subject.
 *
 * | caller | may |
 * | --- | --- |
 * | whom the admin guard lets in: its token, a sign-in, an API key, this machine | by its role: a viewer reads all, an operator does all |
 * | a user of the tenant, by Basic or a provider's token | the same by its admin role; else by the rules for `$schemas/<subject>` |
 */
import { createHmac, randomBytes } from "node:crypto"
import * as Headers from "effect/http/Headers"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import { type AdminCallerService, mayAs } from "@effectmq/admin/AdminCaller"
import {
  addressOf,
  bearerOf,
  type Gate,
  guard,
  hasLeft,
  isPrivate,
  noRole,
  tooManyGuesses,
  unauthorized
} from "@effectmq/admin/callers/AdminGuard"
import { isApiKeyToken } from "@effectmq/admin/callers/SignIns"
import { AdminError } from "@effectmq/admin/http/AdminRequest"
import { userOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Cache } from "@effectmq/runtime/caches/Cache"
import { Authenticator, passwordText, type Principal } from "@effectmq/security/Authenticator"
import { Authorizer, type Permissions } from "@effectmq/security/Authorizer"
import { Bans } from "@effectmq/security/Bans"
import { Login, LoginRefused } from "@effectmq/security/login/Login"
import { tenantRoleOf } from "@effectmq/security/acl/Roles"
import * as Effect from "effect/Effect"

export interface Caller {
  readonly admin: AdminCallerService
  /** `isQuiet`: for a list, so a refusal is not audited. */
  mayRead(subject: string, isQuiet?: boolean): boolean
  /** Add versions, and set the compatibility, of a subject that is not bound. */
  mayWrite(subject: string): boolean
  /** All else: delete, set the mode, change a bound subject; without a subject, the tenant's defaults. */
  mayManage(subject: string | undefined): boolean
}

const clientId = "schema registry"
const rememberedBytesMax = 8 * 1024 * 1024
const loginBytes = 512
/** Of the broker's own users, whose changes `holds` tells at once. */
const rememberedMs = 5 * 60_000
/** Providers have their own cache, which this adds to: it only makes a burst of requests one login. */
const externalSecondsMax = 2

const targetOf = (subject: string | undefined): string => (subject === undefined ? "$schemas" : `$schemas/${subject}`)

const callerOf = (admin: AdminCallerService, permissions?: Permissions, isSuperuser = false): Caller => {
  const mayManage = (subject: string | undefined) =>
    mayAs(admin, "operator") || (permissions?.operation?.("alter", targetOf(subject)) ?? isSuperuser)
  return {
    admin,
    mayManage,
    mayRead: (subject, isQuiet = false) =>
      mayAs(admin, "viewer") || ((isQuiet && permissions?.quietly) || permissions)?.subscribe(targetOf(subject)) === true,
    mayWrite: (subject) => mayManage(subject) || permissions?.publish(targetOf(subject), false) === true
  }
}

const forbidden = (message: string) => new AdminError({ status: 403, error: "Forbidden", message })

export const makeCallers = (gate: Gate, cacheSeconds: number) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const authenticator = yield* Authenticator
    const login = new Login({ authenticator, authorizer: yield* Authorizer, bans: yield* Bans, nowMs: Date.now })
    const secret = randomBytes(32)
    /** So that a password is hashed once, not for each request. */
    const remembered = new Cache<string, { readonly principal: Principal; readonly untilMs: number }>({
      bytesMax: rememberedBytesMax,
      idleMs: rememberedMs
    })

    /** A user becomes a superuser only by logging in, so a promotion ends the remembered login. */
    const isCurrent = (principal: Principal): boolean => {
      const { superuser, tenant, user } = principal
      const isPromoted = !superuser && user !== undefined && userOf(metadata.image(), tenant, user)?.superuser === true
      return !isPromoted && authenticator.holds?.(principal) !== false
    }

    const authenticate = (tenant: string, address: string, username: string | undefined, password: string) =>
      Effect.gen(function* () {
        const guess = JSON.stringify([tenant, username, password])
        const key = createHmac("sha256", secret).update(`${address} ${guess}`).digest("base64")
        const known = remembered.get(key)
        if (known !== undefined && Date.now() < known.untilMs && isCurrent(known.principal)) return known.principal
        remembered.delete(key)
        const credentials = {
          tenant,
          clientId,
          username,
          password: Buffer.from(password),
          certificateCommonName: undefined,
          address
        }
        const check = Effect.suspend(() =>
          login.authenticate({ ...credentials, listener: "admin", isToken: username === undefined })
        ).pipe(
          Effect.mapError(({ message, reason }) =>
            reason === "unavailable" ? new AdminError({ status: 503, error: "Busy", message }) : unauthorized(message)
          ),
          // Where there are no users, nobody looks at the password.
          Effect.filterOrFail(
            (found) => found.user !== undefined && found.tenant === tenant,
            () => unauthorized("unknown user or wrong password")
          )
        )
        const isWrong = ({ status }: AdminError) => status !== 503
        const request = yield* HttpServerRequest.HttpServerRequest
        const attempt = { address, guess, isWrong, refusal: tooManyGuesses, hasLeft: () => hasLeft(request) }
        const principal = yield* gate.guesses.attempt(check, attempt)
        const forMs = principal.external === undefined ? rememberedMs : Math.min(cacheSeconds, externalSecondsMax) * 1000
        const untilMs = Math.min(Date.now() + forMs, principal.expiresAtMs ?? Number.POSITIVE_INFINITY)
        remembered.set(key, { principal, untilMs }, loginBytes)
        return principal
      })

    const asUser = (tenant: string, address: string, username: string | undefined, password: string) =>
      Effect.flatMap(authenticate(tenant, address, username, password), (principal) => {
        const permissions = login.admit({ principal, clientId, address })
        if (permissions instanceof LoginRefused) return Effect.fail(forbidden(permissions.message))
        const admin = { role: tenantRoleOf(metadata.image(), principal, Date.now()), user: principal.user }
        return Effect.succeed(callerOf(admin, permissions, permissions.operation === undefined && principal.superuser))
      })

    return (tenant: string): Effect.Effect<Caller, AdminError, HttpServerRequest.HttpServerRequest> =>
      Effect.gen(function* () {
        const request = yield* HttpServerRequest.HttpServerRequest
        // A browser adds the Basic credentials that it remembers to the requests of any page.
        if (request.headers["origin"] !== undefined) return yield* forbidden("this API refuses requests from browsers")
        const address = addressOf(request)
        const basic = /^Basic +(.*)$/i.exec(request.headers["authorization"] ?? "")?.[1]
        // Clients that are given no credentials may send empty ones.
        const login = Buffer.from(basic ?? "", "base64")
        const colon = login.indexOf(":")
        const [user, password] =
          colon < 0 ? ["", ""] : [login.toString("utf8", 0, colon), passwordText(login.subarray(colon + 1))]
        // A client that knows only Basic authentication sends an API key as its password.
        const isApiKey = isApiKeyToken(password)
        if (password !== "" && !isApiKey) {
          if (!isPrivate(request, gate)) return yield* forbidden("passwords from other machines need TLS (admin.tls.certFile)")
          return yield* asUser(tenant, address, user, password)
        }
        const token = bearerOf(request)
        // The guard lets everybody to the paths of the sign-in.
        const headers = isApiKey ? Headers.set(request.headers, "authorization", `Bearer ${password}`) : request.headers
        const guarded = Effect.provideService(
          guard(gate),
          HttpServerRequest.HttpServerRequest,
          request.modify({ url: "/", headers })
        )
        return yield* Effect.catchIf(
          Effect.flatMap(guarded, (admin) =>
            (admin.tenant ?? tenant) === tenant
              ? Effect.succeed(callerOf(admin))
              : Effect.fail(forbidden(`the role of user ${admin.user} is limited to the tenant ${admin.tenant}`))
          ),
          (error) => error === noRole && token !== undefined,
          () => asUser(tenant, address, undefined, token as string)
        )
      })
  })

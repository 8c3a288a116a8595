/**
 * `/sign-in`: a token of their own for people, in place of the admin token, their password, or a sign-on at an identity provider.
 */
import type { Caller, SignedIn, SignOnAnswer } from "@effectmq/schemas/admin/SignIn"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import * as Effect from "effect/Effect"
import { handle } from "../http/handle.js"
import { AdminCaller, administrator } from "../AdminCaller.js"
import { addressOf, banned, bearerOf, noRole, sameText, hasLeft, tooManyGuesses, unauthorized } from "../callers/AdminGuard.js"
import { audited, badRequest, done, notFound, ofMetadata, ok } from "../http/AdminRequest.js"
import { IsViewCall } from "../callers/IsViewCall.js"
import { AdminServer } from "../AdminServer.js"
import { adminCredentials, principalCallers, refusalOf, tenantAndUser } from "../callers/principalCallers.js"

/** Anybody may send these bodies. They have a few fields, of which the longest is a token. */
const withoutLogin = { bytesMax: 128 * 1024, valuesMax: 32 }

const gate = Effect.map(AdminServer, (server) => server.gate)

const byPassword = (login: string, password: string, address: string) =>
  Effect.gen(function* () {
    const { authenticator, signedIn } = yield* principalCallers
    const refused = unauthorized("unknown user or wrong password")
    const { tenant, user } = tenantAndUser((yield* Metadata).image(), login)
    const credentials = { ...adminCredentials(address, user, password), tenant, isTenantNamed: user !== login }
    const principal = yield* Effect.mapError(authenticator.authenticate(credentials), (error) =>
      error.reason === "unavailable" ? refusalOf(error) : refused
    )
    // Where there are no users, nobody looks at the password. A provider spells the name its own way.
    const isUser = principal.external !== undefined || (principal.user === user && principal.tenant === tenant)
    return isUser ? signedIn(principal, authenticator.follow?.(principal, Buffer.from(password))) : yield* Effect.fail(refused)
  })

const signOn = Effect.flatMap(principalCallers, ({ authenticator, signedIn }) =>
  authenticator.signOn === undefined
    ? Effect.fail(notFound("single sign-on is not configured: see auth.token.dashboard.clientId"))
    : Effect.succeed({ flow: authenticator.signOn, signedIn })
)

/** The provider sends the code there, so it must be the page of the broker that is asked. */
const ownPage = (redirectUri: string) =>
  Effect.flatMap(HttpServerRequest.HttpServerRequest, ({ headers }) =>
    [`http://${headers["host"]}/`, `https://${headers["host"]}/`].includes(redirectUri)
      ? Effect.succeed(redirectUri)
      : Effect.fail(badRequest("redirectUri: expected the address of the dashboard"))
  )

const byCode = (answer: SignOnAnswer, address: string) =>
  Effect.gen(function* () {
    const { flow, signedIn } = yield* signOn
    yield* ownPage(answer.redirectUri)
    return signedIn(yield* Effect.mapError(flow.finish({ ...answer, credentials: adminCredentials(address) }), refusalOf))
  })

const isSignOnOffered = Effect.map(principalCallers, ({ authenticator }) => ok({ isOffered: authenticator.signOn !== undefined }))

const beginSignOn = handle(coreRoutes, "POST /sign-in/oidc", function* (request) {
  const redirectUri = yield* ownPage((yield* request.body(withoutLogin)).redirectUri)
  const { flow } = yield* signOn
  const begun = Effect.tapError(flow.begin(redirectUri), ({ detail }) => Effect.logWarning("single sign-on cannot begin", detail))
  return ok(yield* Effect.mapError(begun, refusalOf))
})

const signIn = handle(coreRoutes, "POST /sign-in", function* (request) {
  const { guesses, isBanned, onWrongToken, signIn: options, signIns, token: adminToken } = yield* gate
  const given = yield* request.body(withoutLogin)
  const address = addressOf(yield* HttpServerRequest.HttpServerRequest)
  const guess = "token" in given ? given.token : "code" in given ? given.code : `${given.user}\n${given.password}`
  const check = Effect.gen(function* () {
    if ("code" in given) return yield* byCode(given, address)
    if ("user" in given) return yield* byPassword(given.user, given.password, address)
    if (adminToken !== undefined && sameText(given.token, adminToken)) {
      return { caller: () => administrator, endsAtMs: Number.POSITIVE_INFINITY }
    }
    onWrongToken?.(address)
    return yield* Effect.fail(unauthorized("that is not the admin token"))
  })
  const client = yield* HttpServerRequest.HttpServerRequest
  const login = yield* guesses.attempt(check, {
    hasLeft: () => hasLeft(client),
    address,
    guess,
    isWrong: ({ status }) => status !== 503,
    refusal: tooManyGuesses
  })
  const caller = login.caller()
  if (caller === undefined || (caller.role ?? caller.tag) === undefined) return yield* Effect.fail(noRole)
  if (isBanned?.(caller, address) === true) return yield* Effect.fail(banned)
  const endsAtMs = Math.min(login.endsAtMs, Date.now() + options.current.sessionMinutes * 60_000)
  let hasEndedAnother = false
  const onEvicted = (evicted: { readonly endsAtMs: number }) => {
    hasEndedAnother = evicted.endsAtMs > Date.now()
  }
  const signedIn = { ...login, endsAtMs }
  const limit = { countMax: options.current.countMax, onEvicted }
  // RabbitMQ's HTTP API signs its callers in by itself, and its tokens never leave this node.
  const stored = (yield* IsViewCall) ? undefined : signIns.cluster?.open(signedIn, limit)
  const token = (stored && (yield* stored)) ?? signIns.open(signedIn, limit)
  if (hasEndedAnother) yield* Effect.logWarning("a sign-in was ended to make room for another: see admin.signIn.countMax")
  yield* audited(caller.tenant ?? defaultTenant, "sign-in", caller.user ?? "with the admin token")
  const { role = "viewer", tag, tenant, user = null } = caller
  const answer: SignedIn = { role, user, tenant, tag, endsAtMs, token }
  return ok(answer)
})

const whoAsks = handle(coreRoutes, "GET /sign-in", function* () {
  const caller = yield* AdminCaller
  const { role = "viewer", user = null } = caller
  const bearer = bearerOf(yield* HttpServerRequest.HttpServerRequest)
  const signedIn =
    bearer === undefined ? undefined : ((yield* gate).tokens?.loginOf(caller) ?? (yield* gate).signIns.find(bearer, Date.now()))
  const answer: Caller = { role, user, tenant: caller.tenant, tag: caller.tag, endsAtMs: signedIn?.endsAtMs ?? null }
  return ok(answer)
})

const signOut = handle(coreRoutes, "DELETE /sign-in", function* () {
  const bearer = bearerOf(yield* HttpServerRequest.HttpServerRequest)
  const { signIns } = yield* gate
  if (bearer === undefined) return done
  signIns.close(bearer)
  yield* Effect.mapError(signIns.cluster?.close(bearer) ?? Effect.void, ofMetadata)
  return done
})

export const handlers = [whoAsks, signIn, signOut, handle(coreRoutes, "GET /sign-in/oidc", () => isSignOnOffered), beginSignOn]

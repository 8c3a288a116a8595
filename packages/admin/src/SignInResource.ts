/**
 * `/sign-in`: a token of their own for people, in place of the admin token or their password.
 */
import { type Caller, SignInBody, type SignedIn } from "@effectmq/schemas/admin/SignIn"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { userOf } from "@effectmq/metadata/core/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Authenticator } from "@effectmq/security/Authenticator"
import * as HttpRouter from "@effect/platform/HttpRouter"
import * as HttpServerRequest from "@effect/platform/HttpServerRequest"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { AdminCaller, type AdminCallerService, administrator } from "./AdminCaller.js"
import { addressOf, bearerOf, sameText, tooManyGuesses, unauthorized } from "./AdminGuard.js"
import { AdminError, audited, body, done, notFound, ok } from "./AdminRequest.js"
import { AdminServer } from "./AdminServer.js"

const gate = Effect.flatMap(AdminServer, ({ gate }) =>
  gate === undefined ? Effect.fail(notFound("nobody signs in here")) : Effect.succeed(gate)
)

/** Who the user is from now on, for as long as their login and their role hold. Bans do not count: operators set them. */
const userWith = (user: string, password: string, address: string) =>
  Effect.gen(function* () {
    const authenticator = Option.getOrUndefined(yield* Effect.serviceOption(Authenticator))
    const refused = unauthorized("unknown user or wrong password")
    if (authenticator === undefined) return yield* Effect.fail(refused)
    const credentials = {
      tenant: defaultTenant,
      clientId: "admin API",
      username: user,
      password: Buffer.from(password),
      certificateCommonName: undefined,
      address
    }
    const principal = yield* Effect.mapError(authenticator.authenticate(credentials), (error) =>
      error.reason === "unavailable" ? new AdminError({ status: 503, error: "Busy", message: error.message }) : refused
    )
    // Where there are no users, nobody looks at the password.
    if (principal.user !== user || principal.tenant !== defaultTenant) return yield* Effect.fail(refused)
    const metadata = yield* Metadata
    return (): AdminCallerService | undefined => {
      const hasEnded =
        authenticator.holds?.(principal) === false || Date.now() >= (principal.expiresAtMs ?? Number.POSITIVE_INFINITY)
      const role = hasEnded ? undefined : userOf(metadata.image(), defaultTenant, user)?.role
      return role && { role, user }
    }
  })

const signIn = Effect.gen(function* () {
  const { guesses, signIn: options, signIns, token: adminToken } = yield* gate
  const given = yield* body(SignInBody)
  const address = addressOf(yield* HttpServerRequest.HttpServerRequest)
  const waitMs = guesses.waitMs(address, Date.now())
  if (waitMs > 0) return yield* Effect.fail(tooManyGuesses(waitMs))
  const guess = "token" in given ? given.token : `${given.user}\n${given.password}`
  guesses.add(address, guess, Date.now())
  const right = Effect.sync(() => guesses.takeBack(address, guess))
  const callerOf =
    "user" in given
      ? yield* Effect.tapError(userWith(given.user, given.password, address), ({ status }) =>
          status === 503 ? right : Effect.void
        )
      : adminToken !== undefined && sameText(given.token, adminToken)
        ? () => administrator
        : yield* Effect.fail(unauthorized("that is not the admin token"))
  yield* right
  const caller = callerOf()
  if (caller?.role === undefined) {
    const message = "this user has no role in the admin API: an administrator gives one with effectmq user role"
    return yield* Effect.fail(new AdminError({ status: 403, error: "NoRole", message }))
  }
  const endsAtMs = Date.now() + options.current.sessionMinutes * 60_000
  const token = signIns.open({ caller: callerOf, endsAtMs })
  yield* audited(defaultTenant, "sign-in", caller.user ?? "with the admin token")
  const answer: SignedIn = { role: caller.role, user: caller.user ?? null, endsAtMs, token }
  return ok(answer)
})

const whoAsks = Effect.gen(function* () {
  const { role = "viewer", user = null } = yield* AdminCaller
  const bearer = bearerOf(yield* HttpServerRequest.HttpServerRequest)
  const signedIn = bearer === undefined ? undefined : (yield* gate).signIns.find(bearer, Date.now())
  const answer: Caller = { role, user, endsAtMs: signedIn?.endsAtMs ?? null }
  return ok(answer)
})

const signOut = Effect.gen(function* () {
  const bearer = bearerOf(yield* HttpServerRequest.HttpServerRequest)
  if (bearer !== undefined) (yield* gate).signIns.close(bearer)
  return done
})

export const router = HttpRouter.empty.pipe(
  HttpRouter.get("/sign-in", whoAsks),
  HttpRouter.post("/sign-in", signIn),
  HttpRouter.del("/sign-in", signOut)
)

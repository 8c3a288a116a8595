/**
 * The login of the MCP server. The server outlives sign-ins and restarts of the broker, so it checks its token before every tool call.
 *
 * Invariant: a server that was given a user or a token never gets the rights that a broker grants to anonymous programs on its machine.
 */
import process from "node:process"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
import type * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import { type AdminTarget, adminToken, call } from "../adminClient/AdminClient.js"
import { type CliFailure, failed, usage } from "../CliFailure.js"

export interface LoginOptions extends AdminTarget {
  readonly user: Option.Option<string>
}

/** Returns the target for one tool call. */
export type Login = Effect.Effect<AdminTarget, CliFailure>

const signOutMsMax = 1000

const isRefusal = ({ status }: CliFailure): boolean => status === 401 || status === 403

const withToken = (target: AdminTarget, token: string): AdminTarget => ({
  ...target,
  token: Option.some(Redacted.make(token)),
  isTokenRequired: true
})

/** A caller whose role is limited to one tenant acts on that tenant, unless `--tenant` names another. */
const checked = (target: AdminTarget): Login =>
  Effect.map(call(target, "GET /sign-in"), ({ tenant }) =>
    tenant !== undefined && target.tenant === "default" ? { ...target, tenant } : target
  )

const byToken = (target: AdminTarget, token: string): Login =>
  Effect.catchIf(checked(withToken(target, token)), isRefusal, ({ message }) =>
    failed(`the broker refused the token, which may have expired (${message})`)
  )

const byPassword = (target: AdminTarget, body: { readonly user: string; readonly password: string }) =>
  Effect.gen(function* () {
    let current: AdminTarget | undefined
    const signIn = Effect.flatMap(call(target, "POST /sign-in", { body }), ({ token }) => {
      current = withToken(target, token)
      return checked(current)
    })
    // A sign-in that cannot be ended now expires by itself.
    yield* Effect.addFinalizer(() =>
      current === undefined ? Effect.void : Effect.ignore(call(current, "DELETE /sign-in", { answerMsMax: signOutMsMax }))
    )
    const lock = yield* Semaphore.make(1)
    return lock.withPermits(1)(
      Effect.suspend(() => (current === undefined ? signIn : Effect.catchIf(checked(current), isRefusal, () => signIn)))
    )
  })

/** Sends no request, so the server also starts while the broker is down. */
export const makeLogin = ({ user, ...target }: LoginOptions): Effect.Effect<Login, CliFailure, Scope.Scope> => {
  const password = process.env["EFFECTMQ_ADMIN_PASSWORD"]
  if (Option.isSome(user)) {
    if (Option.isSome(target.token)) return usage("use either --user or --token, not both")
    if (password === undefined) return usage("--user needs the password in the variable EFFECTMQ_ADMIN_PASSWORD")
    return byPassword(target, { user: user.value, password })
  }
  if (password !== undefined) return usage("EFFECTMQ_ADMIN_PASSWORD is set, but --user is missing")
  const token = adminToken(target)
  return Effect.succeed(token === undefined ? Effect.succeed(target) : byToken(target, token))
}

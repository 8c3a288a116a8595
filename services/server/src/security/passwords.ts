/**
 * The preset that turns a function into an authenticator.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import {
  AuthenticationFailed,
  Authenticator,
  type AuthenticatorService,
  badCredentials,
  type Credentials,
  passwordText
} from "@effectmq/security/Authenticator"
import { withoutCertificate } from "@effectmq/security/authentication/certificateUser"
import * as Cause from "effect/Cause"
import type * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { type Revocation, revocableLogins } from "./revocableLogins.js"

export interface PasswordOptions {
  /** Clients name their tenant themselves, so with this `check` must look at `credentials.tenant`. Default: only the default tenant. */
  readonly checksTenant?: boolean
  /** Whether `check` decides about clients that have only a certificate. Default: only if it reads the certificate from `credentials`. */
  readonly checksCertificates?: boolean
  /** Disconnects the clients of an account that is removed or gets another password. Default: a login lasts as long as its connection. */
  readonly revocation?: Revocation
}

/** A client that has only a certificate cannot choose its name. */
export const claimedUser = ({ certificateCommonName, password, username }: Credentials): string | undefined =>
  password === undefined && certificateCommonName ? certificateCommonName : username

export const noExchange: AuthenticatorService["exchange"] = (method) =>
  Effect.fail(new AuthenticationFailed({ reason: "bad-method", message: `${method} is not supported` }))

const unavailable = (cause: Cause.Cause<unknown>) =>
  Effect.fail(
    new AuthenticationFailed({ reason: "unavailable", message: "the password check failed", detail: String(Cause.squash(cause)) })
  )

/** A copy of the credentials that records which of its fields are read. */
const observed = (credentials: Credentials) => {
  const fields = { ...credentials, password: credentials.password }
  const unread = new Set(Object.keys(fields))
  const copy = Object.defineProperty({ ...fields }, Symbol.for("nodejs.util.inspect.custom"), { value: () => credentials })
  for (const [name, value] of Object.entries(fields)) {
    const get = () => {
      unread.delete(name)
      return value
    }
    Object.defineProperty(copy, name, { get })
  }
  return { copy, unread }
}

/** The length of a function leaves out its rest parameter, and all parameters from the first one with a default. */
const mayTakeCredentials = (check: (...given: never) => unknown): boolean =>
  check.length === 0 || check.length > 2 || /^[^(=]*\([^)]*(=|\.\.\.)/.test(String(check))

const ignoresCertificates = () =>
  Effect.fail(badCredentials("the client sent no password, and the function of Presets.passwords does not check certificates"))

/**
 * Authenticates by user name and password. While `check` fails, clients are refused as "unavailable".
 *
 * A client with only a verified certificate is refused, unless `check` reads `credentials.certificateCommonName` or `checksCertificates` is set.
 * For such a client, `check` gets the common name and an empty password.
 */
export function passwords<R = never>(
  check: (
    user: string,
    password: string,
    credentials: Credentials
  ) => boolean | Promise<boolean> | Effect.Effect<boolean, unknown, R>,
  options?: PasswordOptions
): Layer.Layer<Authenticator, never, NoInfer<R>>
// `Parameters<typeof passwords>` takes the last signature, which must therefore not be generic.
export function passwords(
  check: (user: string, password: string, credentials: Credentials) => boolean | Promise<boolean>,
  options?: PasswordOptions
): Layer.Layer<Authenticator>
export function passwords<R>(
  check: (
    user: string,
    password: string,
    credentials: Credentials
  ) => boolean | Promise<boolean> | Effect.Effect<boolean, unknown, R>,
  { checksCertificates, checksTenant = false, revocation }: PasswordOptions = {}
): Layer.Layer<Authenticator, never, R> {
  const takesCredentials = mayTakeCredentials(check)
  const make = (context: Context.Context<R>): AuthenticatorService => {
    const revocable = revocation && revocableLogins(revocation)
    const accepts = (user: string, password: string, credentials: Credentials) =>
      Effect.promise(async () => check(user, password, credentials)).pipe(
        Effect.flatMap((result) => (Effect.isEffect(result) ? Effect.provide(result, context) : Effect.succeed(result))),
        Effect.catchCause(unavailable),
        Effect.map((isRight) => isRight === true)
      )
    const ask = (user: string, password: string, credentials: Credentials) =>
      Effect.flatMap(accepts(user, password, credentials), (isRight) => (isRight ? Effect.void : Effect.fail(badCredentials())))
    // A function that compares only passwords would take the empty one for that of an account whose password is unset.
    const askAboutCertificate = (user: string, credentials: Credentials) => {
      if (checksCertificates === true) return ask(user, "", credentials)
      if (checksCertificates === false || !takesCredentials) return ignoresCertificates()
      const { copy, unread } = observed(credentials)
      return Effect.flatMap(ask(user, "", copy), () => {
        if (unread.has("certificateCommonName") && unread.has("password")) return ignoresCertificates()
        if (!unread.has("certificateCommonName") && unread.size > 0) return Effect.void
        // The function has copied all fields, or has read only the password. It counts if it refuses an empty password without a certificate.
        const plain = {
          ...credentials,
          username: credentials.username ?? user,
          password: Buffer.alloc(0),
          ...withoutCertificate
        }
        return Effect.flatMap(accepts(user, "", plain), (isAccepted) => (isAccepted ? ignoresCertificates() : Effect.void))
      })
    }
    return {
      authenticate: (credentials) => {
        const { certificateCommonName, password, tenant } = credentials
        const user = claimedUser(credentials)
        if (user === undefined || (password === undefined && !certificateCommonName)) return Effect.fail(badCredentials())
        if (tenant !== defaultTenant && !checksTenant) return Effect.fail(badCredentials())
        const accepted =
          password === undefined ? askAboutCertificate(user, credentials) : ask(user, passwordText(password), credentials)
        // The version is read before the check, so a change of the password during the check ends the login.
        return Effect.suspend(() => {
          const principal = { tenant, user, superuser: false }
          return Effect.as(accepted, revocable?.adopt(principal) ?? principal)
        })
      },
      exchange: noExchange,
      open: () => false,
      ...revocable
    }
  }
  return Layer.effect(Authenticator, Effect.map(Effect.context<R>(), make))
}

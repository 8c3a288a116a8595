/**
 * Who is nobody in particular is let in from this machine only, unless `auth.allowAnonymous` says otherwise. The listeners obey
 * the same rule when they bind; this holds it also after the last user was deleted while the broker ran.
 */
import { AuthenticationFailed, Authenticator, type Credentials, type Principal } from "@effectmq/security/Authenticator"
import { checkImmediately, withImmediateCheck } from "@effectmq/security/authentication/ImmediateCheck"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { isLoopback } from "@effectmq/network/sockets/Loopback"

const mayEnter = ({ user }: Principal, { address }: Credentials): boolean => user !== undefined || isLoopback(address)

export const notLocal = () =>
  new AuthenticationFailed({ reason: "not-authorized", message: "anonymous clients are accepted only from the broker's machine" })

export const layer: Layer.Layer<Authenticator, never, Authenticator> = Layer.effect(
  Authenticator,
  Effect.map(Authenticator, (inner) => ({
    ...inner,
    authenticate: withImmediateCheck(
      (credentials) =>
        Effect.filterOrFail(inner.authenticate(credentials), (principal) => mayEnter(principal, credentials), notLocal),
      (credentials) => {
        const result = checkImmediately(inner, credentials)
        return result === undefined || result instanceof AuthenticationFailed || mayEnter(result, credentials)
          ? result
          : notLocal()
      }
    )
  }))
)

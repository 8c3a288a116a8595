/**
 * Something outside the broker that says who a client is: a link of `AuthenticatorChain`. Adapters: `TokenProvider`, `LdapProvider`, `HttpProvider`.
 */
import type * as Effect from "effect/Effect"
import type { AuthenticationFailed, Credentials, SignOn } from "../Authenticator.js"

export interface Identity {
  readonly tenant: string
  /** As the provider spells it, whatever the client typed. */
  readonly user: string
  readonly groups: ReadonlyArray<string>
  /** Roles of the broker that the provider names itself. */
  readonly roles: ReadonlyArray<string>
  /** Wall-clock ms; absent: never. */
  readonly expiresAtMs?: number | undefined
  /** Becomes the principal's `grant`. */
  readonly grant?: string | undefined
}

export interface IdentityProvider {
  /** Its name in chains. It is stored with sessions, which end if it is gone. */
  readonly name: string
  /** A provider of passwords is never shown a token, and the other way round. */
  readonly takes: "token" | "password"
  /** The secret is in `password`, and is not empty. undefined: not known here, the next in the chain is asked. */
  identify(
    credentials: Credentials & { readonly password: Uint8Array }
  ): Effect.Effect<Identity | undefined, AuthenticationFailed>
  /** Like `identify`, for a client without a password whose verified certificate names `username`. */
  readonly identifyCertificate?:
    | ((credentials: Credentials & { readonly username: string }) => Effect.Effect<Identity | undefined, AuthenticationFailed>)
    | undefined
  /** Whether it judges the rights of the clients of another authenticator. Their principals then get an `origin`. */
  readonly judges?: ((authenticator: string) => boolean) | undefined
  /** An Effect that tells, each time it runs, who a user that has logged in with this password is now. undefined: not known any more. */
  readonly follow?:
    | ((user: string, password: Uint8Array) => Effect.Effect<Identity | undefined, AuthenticationFailed>)
    | undefined
  /** Signs people in through their browser. */
  readonly signOn?: SignOn<Identity> | undefined
}

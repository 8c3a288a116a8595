/**
 * The port that says who a client is. Adapters: `UsersAuthenticator.layer` (users in metadata),
 * `UsersAuthenticator.layerAnonymous`, `AuthenticatorChain.layer` (identity providers beside one of those).
 */
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import * as Context from "effect/Context"
import * as Data from "effect/Data"
import type * as Effect from "effect/Effect"
import type { FollowRights } from "./Rights.js"

/** Is told each step of a login: who did it, and what. No secret is in the text. */
export type Explain = (by: string, text: string) => void

/** Of a request that was signed with an access key. */
export interface Signature {
  readonly keyId: string
  isMadeWith(secret: string): boolean
}

export interface Credentials {
  readonly tenant: string
  readonly clientId: string
  readonly username: string | undefined
  readonly password: Uint8Array | undefined
  /** In place of a password. `username` is the key's user, or its id where there is no such key. */
  readonly signature?: Signature | undefined
  /** Common name of a verified client certificate. */
  readonly certificateCommonName: string | undefined
  readonly address: string
  /** Where the client came in: the protocol and the transport, as in `mqtt.tls`, or `admin`. */
  readonly listener?: string | undefined
  /** The protocol has said that `password` is a token. */
  readonly isToken?: boolean | undefined
  /** The client has asked for `tenant` in its user name, so no provider may put it into another. */
  readonly isTenantNamed?: boolean | undefined
  /** Given where the login is only tried. */
  readonly explain?: Explain | undefined
}

/** Who a client turned out to be. */
export interface Principal {
  readonly tenant: string
  /** undefined for an anonymous client. */
  readonly user: string | undefined
  readonly superuser: boolean
  /** Wall-clock ms at which the client is disconnected, unless it has authenticated again. Absent: never. */
  readonly expiresAtMs?: number | undefined
  /** Of a user that an identity provider vouches for. */
  readonly external?: ExternalIdentity | undefined
}

/** `bad-credentials`: unknown user or wrong password (never told apart). `not-authorized`: known, and not let in. */
export class AuthenticationFailed extends Data.TaggedError("AuthenticationFailed")<{
  readonly reason: "bad-credentials" | "not-authorized" | "unavailable" | "bad-method"
  readonly message: string
  /** For operators; the client is not told. */
  readonly detail?: string | undefined
}> {}

export const badCredentials = (detail?: string) =>
  new AuthenticationFailed({ reason: "bad-credentials", message: "unknown user or wrong password", detail })

/** A sign-in through the browser. The page keeps what `begin` answers, so any node can finish it. */
export interface SignOn<Who> {
  begin(
    redirectUri: string
  ): Effect.Effect<
    { readonly url: string; readonly state: string; readonly nonce: string; readonly verifier: string },
    AuthenticationFailed
  >
  finish(answer: {
    readonly redirectUri: string
    readonly code: string
    readonly nonce: string
    readonly verifier: string
    /** For the audit. */
    readonly credentials: Credentials
  }): Effect.Effect<Who, AuthenticationFailed>
}

/** One challenge-response conversation [MQTT5 4.12]; ends in a principal. */
export interface AuthenticationExchange {
  /** The next message of the client; answers with data for the client, and with the principal when it is the last. */
  step(
    data: Uint8Array
  ): Effect.Effect<{ readonly data: Uint8Array | undefined; readonly principal: Principal | undefined }, AuthenticationFailed>
}

export interface AuthenticatorService {
  authenticate(credentials: Credentials): Effect.Effect<Principal, AuthenticationFailed>
  /** Begins enhanced authentication; fails with `bad-method` for a method it does not know. */
  exchange(method: string, credentials: Credentials): Effect.Effect<AuthenticationExchange, AuthenticationFailed>
  /** True where nobody has configured any authentication: the broker then listens on loopback only. */
  readonly open: () => boolean
  /**
   * Whether the client that logged in as this principal would be let in again as it. Of a principal that was not given by this
   * authenticator, only whether there is such a user. Absent: a login holds as long as its connection.
   */
  readonly holds?: (principal: Principal) => boolean
  /** Ties a principal whose password was not checked here to its user, so that `holds` can tell when that changes. */
  readonly adopt?: (principal: Principal) => Principal
  /** Tells for whom `holds` may answer otherwise now. */
  readonly onChange?: FollowRights
  /** Whether the login is this one's to decide, without checking it. Absent: a chain tries it, and goes on after `bad-credentials`. */
  readonly recognizes?: (credentials: Credentials) => boolean
  /** The identity providers that are asked for clients of a listener. */
  readonly providersOf?: (listener: string) => ReadonlyArray<{ readonly name: string; readonly takes: "token" | "password" }>
  /**
   * For a principal that a provider gave for this password: an Effect that asks for its groups as they are now, without a login. It gives
   * undefined if the user is gone. undefined: its provider cannot be asked again.
   */
  readonly follow?: (
    principal: Principal,
    password: Uint8Array
  ) => Effect.Effect<Principal | undefined, AuthenticationFailed> | undefined
  /** For the dashboard. */
  readonly signOn?: SignOn<Principal> | undefined
}

export class Authenticator extends Context.Tag("@effectmq/security/Authenticator")<Authenticator, AuthenticatorService>() {}

/**
 * The port that says who a client is. Adapters: `UsersAuthenticator.layer` (users in metadata),
 * `UsersAuthenticator.layerAnonymous`, `AuthenticatorChain.layer` (identity providers beside one of those).
 */
import { isUtf8 } from "node:buffer"
import type { IncomingMessage } from "node:http"
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import * as Context from "effect/Context"
import * as Data from "effect/Data"
import type * as Effect from "effect/Effect"
import type { FollowRights } from "./core/RightsChange.js"

/** Called for each step of a login, with the name of the component and a description. The text contains no secrets. */
export type Explain = (by: string, text: string) => void

/** The signature of a request that was signed with an access key. */
export interface Signature {
  readonly keyId: string
  isMadeWith(secret: string): boolean
}

/** A client certificate that a listener or a trusted proxy has verified. */
export interface ClientCertificate {
  /** Its parts are in the order of the certificate. It is empty if a proxy has verified the certificate. */
  readonly subject: string
  /** The subject alternative names, as `X509Certificate.subjectAltName` gives them. */
  readonly alternativeNames?: string | undefined
  /** It is empty if a proxy has verified the certificate. */
  readonly fingerprint256?: string | undefined
  /** The key hashes of the authority that has signed it and of those above that one, as far as the listener's own file has them. */
  readonly authorityIds?: ReadonlyArray<string> | undefined
  /** Set if its authority or its name has chosen a tenant. The certificate then counts in no other. */
  readonly tenant?: string | undefined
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
  /** The other names of that certificate. */
  readonly certificate?: ClientCertificate | undefined
  readonly address: string
  /** The listener that accepted the client: a protocol and a transport, such as `mqtt.tls`, or `admin`. */
  readonly listener?: string | undefined
  /** The HTTP request from which an MQTT connection came, if its listener keeps it. */
  readonly request?: IncomingMessage | undefined
  /** The protocol has said that `password` is a token. */
  readonly isToken?: boolean | undefined
  /** The client has asked for `tenant` in its user name, so no provider may put it into another. */
  readonly isTenantNamed?: boolean | undefined
  /** Set for a trial login, as in `effectmq auth try`. */
  readonly explain?: Explain | undefined
}

/**
 * A password as text, for checks that compare texts. Plain decoding would turn every invalid byte into U+FFFD, so that different binary
 * passwords became equal. Bytes that are not UTF-8 give a lone surrogate and their hexadecimal digits, which no other password gives.
 */
export const passwordText = (password: Uint8Array): string =>
  isUtf8(password) ? Buffer.from(password).toString() : `\udc00${Buffer.from(password).toString("hex")}`

/** Some clients send an empty password beside their certificate. */
export const hasPassword = ({ password }: Pick<Credentials, "password">): boolean => password !== undefined && password.length > 0

/** The identity of an authenticated client. */
export interface Principal {
  readonly tenant: string
  /** undefined for an anonymous client. */
  readonly user: string | undefined
  readonly superuser: boolean
  /** Wall-clock ms at which the client is disconnected, unless it has authenticated again. Absent: never. */
  readonly expiresAtMs?: number | undefined
  /** Set if an identity provider authenticated the user. */
  readonly external?: ExternalIdentity | undefined
  /** The provider's own description of the client's rights. It lasts as long as the connection, and is not stored. */
  readonly grant?: string | undefined
  /** How the client has connected. It is set if a provider that has not authenticated the client judges its rights, and is not stored. */
  readonly origin?: { readonly listener: string; readonly commonName?: string | undefined } | undefined
}

/** The reason `bad-credentials` covers both an unknown user and a wrong password. `not-authorized` refuses a client that is known. */
export class AuthenticationFailed extends Data.TaggedError("AuthenticationFailed")<{
  readonly reason: "bad-credentials" | "not-authorized" | "unavailable" | "bad-method"
  readonly message: string
  /** Details for operators. They are not sent to the client. */
  readonly detail?: string | undefined
  /** Too many logins are waiting, so the credentials were not checked. The client must be told to try again. */
  readonly isOverloaded?: boolean | undefined
}> {}

export const badCredentials = (detail?: string) =>
  new AuthenticationFailed({ reason: "bad-credentials", message: "unknown user or wrong password", detail })

/** A sign-in through the browser. The page stores the result of `begin`, so any node can finish the sign-in. */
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
  /** Takes the client's next message. Returns the data for the client, and after the last step also the principal. */
  step(
    data: Uint8Array
  ): Effect.Effect<{ readonly data: Uint8Array | undefined; readonly principal: Principal | undefined }, AuthenticationFailed>
}

export interface AuthenticatorService {
  authenticate(credentials: Credentials): Effect.Effect<Principal, AuthenticationFailed>
  /** Begins enhanced authentication; fails with `bad-method` for a method it does not know. */
  exchange(method: string, credentials: Credentials): Effect.Effect<AuthenticationExchange, AuthenticationFailed>
  /** True if no authentication is configured. The broker then listens only on the loopback interface. */
  readonly open: () => boolean
  /**
   * True if anonymous clients are accepted and no client can log in, because there are no users and no other logins. Unlike an open broker,
   * such a broker can be reached from other machines. It is false if `auth.anonymousManagement` is off, and if the member is absent.
   */
  readonly isAnonymousOnly?: () => boolean
  /**
   * Whether the login of this principal is still valid. For a principal from another authenticator, it checks only that the user exists.
   * Without this member, a login lasts as long as its connection.
   */
  readonly holds?: (principal: Principal) => boolean
  /** Links a principal whose password was checked elsewhere to its user, so that `holds` notices changes of that user. */
  readonly adopt?: (principal: Principal, proof?: string) => Principal
  /** Identifies the credential of a login without revealing it. If `adopt` gets the result, a change of password in between ends the login. */
  readonly proofOf?: (principal: Principal) => string | undefined
  /** Reports the principals for which the result of `holds` may have changed. */
  readonly onChange?: FollowRights
  /**
   * Whether this authenticator is responsible for the credentials, without verifying them. Without this member, a chain tries the
   * authenticator, and continues with the next one after `bad-credentials`.
   */
  readonly recognizes?: (credentials: Credentials) => boolean
  /** The name under which a certificate asks to log in, whether or not it may. Undefined if certificates do not log clients in. */
  readonly certificateUser?: (credentials: Pick<Credentials, "certificate" | "certificateCommonName">) => string | undefined
  /** The identity providers that are asked for clients of a listener. */
  readonly providersOf?: (listener: string) => ReadonlyArray<{ readonly name: string; readonly takes: "token" | "password" }>
  /**
   * Returns an Effect that fetches the current groups of a principal that a provider authenticated with this password, without a new
   * login. The Effect yields undefined if the user no longer exists. `follow` itself returns undefined if the provider cannot be asked
   * again.
   */
  readonly follow?: (
    principal: Principal,
    password: Uint8Array
  ) => Effect.Effect<Principal | undefined, AuthenticationFailed> | undefined
  /** For the dashboard. */
  readonly signOn?: SignOn<Principal> | undefined
}

export class Authenticator extends Context.Service<Authenticator, AuthenticatorService>()("@effectmq/security/Authenticator") {}

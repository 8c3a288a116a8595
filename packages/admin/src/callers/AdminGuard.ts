/**
 * Who may use `/api`: a caller whose bearer token is `admin.token`, the token of a sign-in or an API key, or one of an identity provider.
 *
 * Without `admin.token`, a local program needs no login. Once the broker has logins, that holds only for the broker's own account and for root.
 * A request is not local if a proxy has forwarded it, or if its `Host` or `Origin` shows that a foreign web page has sent it.
 */
import { createHash, timingSafeEqual } from "node:crypto"
import { TLSSocket } from "node:tls"
import * as NodeHttpServerRequest from "@effect/platform-node/NodeHttpServerRequest"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import type { Live } from "@effectmq/schemas/config/Live"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { isForwarded, isForwardedFromTls, unknownAddress } from "@effectmq/network/sockets/Forwarding"
import { isOwnAccount } from "@effectmq/network/sockets/ClientAccount"
import { isLoopback } from "@effectmq/network/sockets/Loopback"
import { isJwt } from "@effectmq/security/sasl/core/OAuthBearer"
import { type AdminCallerService, administrator, nobody } from "../AdminCaller.js"
import { AdminError } from "../http/AdminRequest.js"
import { isApiKeyToken, isIssuedToken, type SignedIn, type SignIns } from "./SignIns.js"
import type { WrongGuesses } from "./WrongGuesses.js"

export interface SignInOptions {
  /** Whether people may sign in from other machines without TLS. */
  readonly plainHttp: boolean
  readonly sessionMinutes: number
  /** The limit on the sign-ins of this node. Default 1,000. */
  readonly countMax?: number
}

/** What the guard knows, and who signs people in needs too. */
export interface Gate {
  readonly token: string | undefined
  readonly signIn: Live<SignInOptions>
  readonly signIns: SignIns
  readonly guesses: WrongGuesses
  /** Set while the API is served, where an identity provider checks tokens. */
  tokens?: ProviderTokens | undefined
  /** Set while the API is served, where there is an audit topic. */
  onWrongToken?: ((address: string) => void) | undefined
  /** Set while the API is served, where there are bans. */
  isBanned?: ((caller: AdminCallerService, address: string) => boolean) | undefined
  /** Set while the API is served. It returns true while the broker has no users or other logins, so that every local account may administer. */
  hasNoLogins?: (() => boolean) | undefined
}

export interface ProviderTokens {
  callerOf(token: string, address: string): Effect.Effect<AdminCallerService, AdminError>
  /** Of a caller that `callerOf` gave. */
  loginOf(caller: AdminCallerService): SignedIn | undefined
}

export const signInPath = "/api/v1/sign-in"
export const signOnPath = `${signInPath}/oidc`

const digest = (text: string): Buffer => createHash("sha256").update(text).digest()

export const sameText = (given: string, expected: string): boolean => timingSafeEqual(digest(given), digest(expected))

const hostName = (header: string): string =>
  header.startsWith("[") ? header.slice(1, header.indexOf("]")) : (header.split(":")[0] ?? "")

const forbidden = (message: string) => new AdminError({ status: 403, error: "Forbidden", message })
export const unauthorized = (message: string) => new AdminError({ status: 401, error: "Unauthorized", message })

export const noRole = new AdminError({
  status: 403,
  error: "NoRole",
  message:
    "this user has no role in the admin API: an administrator can grant one with effectmq user role, or effectmq role grant"
})

export const banned = new AdminError({ status: 403, error: "Banned", message: "this user or its address is banned" })

type Request = HttpServerRequest.HttpServerRequest

const peerOf = (request: Request): string => Option.getOrElse(request.remoteAddress, () => "")

const isFromLocalProxy = (request: Request): boolean => isLoopback(peerOf(request)) && isForwarded(request.headers)

/** The address that a proxy names is not used, because a client that could forge it would have unlimited guesses. */
export const addressOf = (request: Request): string => (isFromLocalProxy(request) ? unknownAddress : peerOf(request))

/** A request that was not read from a socket, as in a simulation, never counts as abandoned. */
export const hasLeft = (request: Request): boolean => NodeHttpServerRequest.toIncomingMessage(request).socket?.destroyed === true

export const isOverTls = (request: Request): boolean =>
  NodeHttpServerRequest.toIncomingMessage(request).socket instanceof TLSSocket

export const bearerOf = (request: Request): string | undefined =>
  /^Bearer +(.+)$/i.exec(request.headers["authorization"] ?? "")?.[1]

/** Whether passwords may be sent this way. */
export const isPrivate = (request: Request, { signIn }: Gate): boolean =>
  isOverTls(request) ||
  signIn.current.plainHttp ||
  (isFromLocalProxy(request) ? isForwardedFromTls(request.headers) : isLoopback(peerOf(request)))

/** An admin token of this length is out of the reach of guessing. */
const unguessableLength = 32

/**
 * Whether a secret that the login service could not check still counts as a wrong guess, because it was compared with the admin token.
 * If all of them counted, ordinary logins during an outage would lock their address out, and the admin token with it.
 */
export const mayGuessToken = (secret: string, { token }: Gate): boolean =>
  token !== undefined && token.length < unguessableLength && secret.length === token.length

/** Whether a local request comes from the broker's own account, or from root. */
export const isOfOwnAccount = (request: Request): Effect.Effect<boolean> =>
  Effect.catch(
    Effect.tryPromise(() => isOwnAccount(NodeHttpServerRequest.toIncomingMessage(request).socket)),
    ({ cause }) => Effect.as(Effect.logWarning("the account of a local caller cannot be determined", cause), false)
  )

/** A page names where it comes from; behind a proxy that may be `https` where we hear `http`. */
const isForeignPage = ({ headers }: Request): boolean => {
  const { host = "", origin } = headers
  return origin !== undefined && origin.replace(/^https?:\/\//, "") !== host
}

export const tooManyGuesses = (waitMs: number) =>
  new AdminError({
    status: 429,
    error: "TooManyGuesses",
    message: `too many failed logins from this address: try again in ${Math.ceil(waitMs / 1000)} seconds`
  })

const byToken = (request: Request, given: string, gate: Gate): Effect.Effect<AdminCallerService, AdminError> => {
  const { guesses, token } = gate
  const tokens = isPrivate(request, gate) ? gate.tokens : undefined
  // After a restart every open page brings its old token. That is no guess at an admin token of another form.
  if (isIssuedToken(given) && !isIssuedToken(token ?? "")) {
    const problem = isApiKeyToken(given) ? "the API key is unknown, revoked or expired" : "the session has expired: sign in again"
    return Effect.fail(unauthorized(problem))
  }
  const address = addressOf(request)
  // A signature cannot be guessed, and expired tokens must not shut out others behind the same address.
  if (tokens !== undefined && isJwt(given) && !isJwt(token ?? "")) return tokens.callerOf(given, address)
  const check = Effect.suspend(() => {
    if (token !== undefined && sameText(given, token)) return Effect.succeed(administrator)
    if (tokens !== undefined) return tokens.callerOf(given, address)
    gate.onWrongToken?.(address)
    return Effect.fail(
      gate.tokens === undefined
        ? unauthorized("a bearer token is needed: see admin.token, or sign in again")
        : unauthorized("that is not the admin token, and other tokens need TLS from other machines (admin.tls.certFile)")
    )
  })
  const isWrong = (error: AdminError) => (error.status === 503 ? mayGuessToken(given, gate) : error !== noRole)
  return guesses.attempt(check, {
    address,
    guess: given,
    isWrong,
    refusal: tooManyGuesses,
    hasLeft: () => hasLeft(request)
  })
}

const otherAccount = unauthorized(
  "sign in first: only the broker's own account and root can administer it without a login, so use sudo, a user with a role, or admin.token"
)

/** Admits a request without a login. */
const byMachine = (request: Request, gate: Gate): Effect.Effect<AdminCallerService, AdminError> => {
  if (gate.token !== undefined) return Effect.fail(unauthorized("a bearer token is needed: see admin.token"))
  const { host = "", origin } = request.headers
  if (!isLoopback(addressOf(request))) {
    return Effect.fail(
      isPrivate(request, gate)
        ? unauthorized("sign in first: access from other machines requires a user with a role, or admin.token")
        : forbidden("without admin.token the admin API answers only on the broker's own machine, and not through a proxy")
    )
  }
  // The dashboard's own requests name the address that they go to.
  const ownOrigin = `${isOverTls(request) ? "https" : "http"}://${host}`
  if (!isLoopback(hostName(host)) || (origin !== undefined && origin !== ownOrigin))
    return Effect.fail(forbidden("without admin.token the admin API refuses cross-origin requests"))
  if (gate.hasNoLogins?.() === true) return Effect.succeed(administrator)
  return Effect.flatMap(isOfOwnAccount(request), (isOwn) => (isOwn ? Effect.succeed(administrator) : Effect.fail(otherAccount)))
}

const identify = (gate: Gate): Effect.Effect<AdminCallerService, AdminError, Request> =>
  Effect.flatMap(HttpServerRequest.HttpServerRequest, (request) => {
    if ((request.method === "POST" && request.url === signInPath) || request.url === signOnPath) {
      if (isForeignPage(request)) return Effect.fail(forbidden("sign-in is allowed only from the broker's own dashboard"))
      return isPrivate(request, gate)
        ? Effect.succeed(nobody)
        : Effect.fail(
            forbidden(
              isFromLocalProxy(request)
                ? "signing in through a proxy needs its header X-Forwarded-Proto: https, or the setting admin.signIn.plainHttp"
                : "signing in from another machine needs TLS (admin.tls.certFile), or the setting admin.signIn.plainHttp"
            )
          )
    }
    const given = bearerOf(request)
    if (given === undefined) return byMachine(request, gate)
    return Effect.flatMap(gate.signIns.refresh(given), () => {
      const signedIn = gate.signIns.find(given, Date.now())
      if (signedIn !== undefined) return Effect.succeed(signedIn)
      // A local user whose sign-in has ended must not gain the rights of the machine.
      const isChecked = isIssuedToken(given) || gate.token !== undefined || gate.tokens !== undefined
      return isChecked ? byToken(request, given, gate) : byMachine(request, gate)
    })
  })

/** Finds the caller of a request, for every HTTP API of the broker, and refuses one who is banned. */
export const guard = (gate: Gate): Effect.Effect<AdminCallerService, AdminError, Request> =>
  Effect.flatMap(HttpServerRequest.HttpServerRequest, (request) =>
    Effect.filterOrFail(
      identify(gate),
      (caller) => gate.isBanned?.(caller, addressOf(request)) !== true,
      () => banned
    )
  )

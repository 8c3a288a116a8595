/**
 * Identifies clients by OAuth 2.0 tokens of one issuer: a JWT by its signature, an opaque token by introspection [RFC 7662]. Either must name
 * the audience and have an expiry. People sign in by the authorization code flow with PKCE [RFC 7636].
 */
import { createHash, randomBytes } from "node:crypto"
import { tokenAlgorithms } from "@effectmq/schemas/config/AuthKeys"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { decodeJwt, errors, type JWTVerifyOptions, jwtVerify } from "jose"
import { listedInToken, rolesInToken } from "./acl/Roles.js"
import { AuthenticationFailed, type Explain, type SignOn } from "./Authenticator.js"
import { type ClaimMapping, type Claims, identityOf, otherUseOf, textsOf } from "./providers/core/Claims.js"
import { isJwt } from "./sasl/core/OAuthBearer.js"
import type { Identity, IdentityProvider } from "./providers/IdentityProvider.js"
import { attempt, RemoteLogins, type RemoteOptions, timeoutMsDefault } from "./providers/RemoteLogins.js"
import { Issuer, type OAuthClient, RequestRefused } from "./providers/token/Issuer.js"
import { SigningKeys } from "./providers/token/SigningKeys.js"
import { tokenRightsOf } from "./providers/token/TokenRights.js"

export interface TokenProviderOptions extends ClaimMapping, RemoteOptions {
  /** The provider's name in chains. Default `token`. */
  readonly name?: string
  readonly issuer: string
  /** A token must name one of them. */
  readonly audience: ReadonlyArray<string>
  /** Default: all with public keys. */
  readonly algorithms?: ReadonlyArray<(typeof tokenAlgorithms)[number]>
  /** The address of the JWK set, or a function that reads it. Absent: found by discovery. */
  readonly keys?: string | (() => Promise<unknown>) | undefined
  /** Absent: opaque tokens are not accepted. Without `url`, the endpoint is found by discovery. */
  readonly introspection?: (OAuthClient & { readonly url?: string | undefined }) | undefined
  /** The OAuth client that the dashboard uses for single sign-on. */
  readonly signOn?: (OAuthClient & { readonly scope?: string }) | undefined
}

export class TokenProvider extends Context.Service<TokenProvider, IdentityProvider>()("@effectmq/security/TokenProvider") {}

/** By which the issuer's clock may be ahead. An expiry gets no grace. */
const skewSeconds = 30

const opaqueLengthMax = 8192

const invalid = (message: string) => new AuthenticationFailed({ reason: "bad-credentials", message })

const expired = "the token has expired"

const messageOf = (error: errors.JOSEError): string => {
  if (error instanceof errors.JWTExpired) return expired
  if (error instanceof errors.JWTClaimValidationFailed) {
    if (error.claim === "nbf") return "the token is not valid yet"
    return `the token's claim ${error.claim} is ${error.reason === "missing" ? "missing" : "not what the broker expects"}`
  }
  if (error instanceof errors.JOSEAlgNotAllowed) return "the token's algorithm is not allowed"
  if (error instanceof errors.JWKSNoMatchingKey) return "the issuer has no key for the token"
  if (error instanceof errors.JWKSMultipleMatchingKeys) return "the token does not say which key has signed it"
  return error instanceof errors.JWSSignatureVerificationFailed ? "the token's signature is invalid" : "the token is malformed"
}

const checkUse: (...token: Parameters<typeof otherUseOf>) => void = (wanted, headerType, claims) => {
  const use = otherUseOf(wanted, headerType, claims)
  if (use === undefined) return
  throw invalid(`the token is of the type ${JSON.stringify(use)}, not an ${wanted === "id" ? "ID" : "access"} token`)
}

const randomText = (): string => randomBytes(32).toString("base64url")

export const make = (options: TokenProviderOptions, nowMs: () => number = Date.now): IdentityProvider => {
  const { audience, introspection, keys: source, name = "token" } = options
  if (audience.length === 0) throw new Error("a token provider needs an audience")
  const signOnId = options.signOn?.clientId
  if (signOnId !== undefined && audience.includes(signOnId)) throw new Error("the client of the sign-on must not be an audience")
  const issuer = new Issuer(options.issuer, options.timeoutMs ?? timeoutMsDefault, nowMs)
  const read = typeof source === "function" ? source : async () => issuer.get(source ?? (await issuer.endpoint("jwks_uri")))
  const keys = new SigningKeys(read, nowMs)
  const remote = new RemoteLogins(options, nowMs)
  const checks: JWTVerifyOptions = {
    issuer: issuer.name,
    algorithms: [...(options.algorithms ?? tokenAlgorithms)],
    requiredClaims: ["exp"],
    clockTolerance: skewSeconds
  }

  const mapped = (claims: Claims, explain?: Explain): Identity => {
    explain?.(name, `the token has the claims ${Object.keys(claims).join(", ")}`)
    const identity = identityOf(claims, options)
    if (typeof identity === "string") throw invalid(identity)
    if (nowMs() >= (identity.expiresAtMs ?? 0)) throw invalid(expired)
    const scopes = textsOf(claims["scope"]).flatMap((text) => text.split(" "))
    const rights = tokenRightsOf(claims["acl"], scopes, audience)
    if (typeof rights === "string") throw invalid(rights)
    const roles = options.rolesClaim === undefined ? identity.roles : [...identity.roles, rolesInToken]
    if (rights === undefined) return { ...identity, roles }
    explain?.(name, `the token limits the client by ${rights.rules.length} rules and ${rights.scopes.length} scopes`)
    return { ...identity, roles: [...roles, listedInToken], grant: JSON.stringify(rights) }
  }

  const verified = async (token: string, use: "access" | "id", wanted: ReadonlyArray<string>): Promise<Claims> => {
    try {
      const now = { ...checks, audience: [...wanted], currentDate: new Date(nowMs()) }
      const { payload, protectedHeader } = await jwtVerify(token, keys.find, now)
      checkUse(use, protectedHeader.typ, payload)
      return payload
    } catch (error) {
      throw error instanceof errors.JOSEError ? invalid(messageOf(error)) : error
    }
  }

  const unverified = (token: string): Claims => {
    try {
      return decodeJwt(token)
    } catch {
      throw invalid("the token is malformed")
    }
  }

  const byJwt = async (token: string, explain?: Explain): Promise<Identity | undefined> => {
    const { aud, iss } = unverified(token)
    explain?.(
      name,
      `a JWT of ${JSON.stringify(iss)} for ${JSON.stringify(aud)}; expected ${issuer.name} for ${audience.join(" or ")}`
    )
    if (iss !== issuer.name) return undefined
    const claims = await verified(token, "access", audience)
    // An ID token may name further audiences [OpenID Connect Core 2].
    if (signOnId !== undefined && textsOf(aud).includes(signOnId) && (claims["azp"] ?? signOnId) === signOnId)
      throw invalid("the token is an ID token of the dashboard, not an access token")
    explain?.(name, "its signature, algorithm, issuer and audience are valid")
    return mapped(claims, explain)
  }

  const byIntrospection = async (client: NonNullable<typeof introspection>, token: string, explain?: Explain) => {
    const url = client.url ?? (await issuer.endpoint("introspection_endpoint"))
    const claims = await issuer.post(url, client, { token, token_type_hint: "access_token" })
    explain?.(name, `${url} says that the token is ${claims["active"] === true ? "active" : "not active"}`)
    if (claims["active"] !== true) return undefined
    const { aud, iss = issuer.name, nbf, token_type: type = "bearer" } = claims
    if (iss !== issuer.name) throw invalid("the token's claim iss is not what the broker expects")
    if (!textsOf(aud).some((each) => audience.includes(each)))
      throw invalid("the token's claim aud is not what the broker expects")
    if (!/^(bearer|access_token)$/i.test(String(type))) throw invalid("the token is not an access token")
    checkUse("access", undefined, claims)
    if (typeof nbf === "number" && nbf > nowMs() / 1000 + skewSeconds) throw invalid("the token is not valid yet")
    return mapped(claims, explain)
  }

  const signOnAs = (client: NonNullable<TokenProviderOptions["signOn"]>): SignOn<Identity> => ({
    begin: (redirectUri) =>
      attempt(async () => {
        const [state, nonce, verifier] = [randomText(), randomText(), randomText()]
        const url = new URL(await issuer.endpoint("authorization_endpoint"))
        const query = {
          response_type: "code",
          client_id: client.clientId,
          redirect_uri: redirectUri,
          scope: client.scope ?? "openid profile",
          state,
          nonce,
          code_challenge: createHash("sha256").update(verifier).digest("base64url"),
          code_challenge_method: "S256"
        }
        for (const [key, value] of Object.entries(query)) url.searchParams.set(key, value)
        return { url: url.href, state, nonce, verifier }
      }),
    finish: ({ code, nonce, redirectUri, verifier }) =>
      attempt(async () => {
        const form = { grant_type: "authorization_code", code, redirect_uri: redirectUri, code_verifier: verifier }
        const answer = await issuer.post(await issuer.endpoint("token_endpoint"), client, form).catch((error: unknown) => {
          throw error instanceof RequestRefused ? invalid(`the issuer refused the sign-in: ${error.message}`) : error
        })
        // OpenID Connect Core 3.1.3.7.
        const claims = await verified(String(answer["id_token"]), "id", [client.clientId])
        const { azp = client.clientId } = claims
        if (claims["nonce"] !== nonce || azp !== client.clientId) throw invalid("the token belongs to another sign-in")
        return mapped(claims)
      })
  })

  return {
    name,
    takes: "token",
    identify: ({ explain, password }) => {
      const token = Buffer.from(password).toString("latin1")
      if (isJwt(token)) return attempt(() => byJwt(token, explain))
      // What a server might answer by dropping the connection would count as an outage, for everybody.
      if (token.length > opaqueLengthMax || !/^[!-~]+$/.test(token)) return Effect.succeed(undefined)
      if (introspection !== undefined)
        return remote.identify({ name, password, explain }, () => byIntrospection(introspection, token, explain))
      explain?.(name, "it is not a JWT, and introspection is not configured")
      return Effect.succeed(undefined)
    },
    signOn: options.signOn && signOnAs(options.signOn)
  }
}

export const layer = (options: TokenProviderOptions): Layer.Layer<TokenProvider> => Layer.sync(TokenProvider, () => make(options))

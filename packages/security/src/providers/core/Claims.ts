/**
 * Maps the claims of a token that has been verified to an identity.
 */
import type { Identity } from "../IdentityProvider.js"

export type Claims = Readonly<Record<string, unknown>>

/** Names of claims. A name that is no claim itself is a path with dots. */
export interface ClaimMapping {
  /** Default `sub`. */
  readonly userClaim?: string | undefined
  /** Default `groups`. */
  readonly groupsClaim?: string | undefined
  /** Absent: tokens name no roles. */
  readonly rolesClaim?: string | undefined
  /** If given, every token must have it. */
  readonly tenantClaim?: string | undefined
  /** Without `tenantClaim`; default `default`. */
  readonly tenant?: string | undefined
}

const dateMsMax = 8.64e15

const own = (holder: unknown, name: string): unknown =>
  typeof holder === "object" && holder !== null && Object.hasOwn(holder, name) ? (holder as Claims)[name] : undefined

const claimOf = (claims: Claims, name: string): unknown => own(claims, name) ?? name.split(".").reduce<unknown>(own, claims)

export const textsOf = (value: unknown): ReadonlyArray<string> => [value].flat().filter((each) => typeof each === "string")

/** The header's `typ` of a token that does not name its use, or that is an access token [RFC 9068 2.1]. */
const accessType = /^(application\/)?(jwt|jws|jose|bearer|(\S+[-.])?at\+jwt)$/i
const idType = /^(application\/)?id(_token)?\+jwt$/i

/**
 * The use that a token declares, if it is not the wanted one. An issuer signs logout tokens, security events and others with the same keys
 * and for the same audience [RFC 8725 3.11]. Keycloak names the use in a claim, and a logout token may be known only by its `events`.
 */
export const otherUseOf = (wanted: "access" | "id", headerType: unknown, claims: Claims): string | undefined => {
  const type = String(headerType ?? "JWT")
  if (!accessType.test(type) && !(wanted === "id" && idType.test(type))) return type.slice(0, 100)
  const claimed = String(claims["typ"])
  if (/^(refresh|offline|logout)$/i.test(claimed) || (wanted === "access" && claimed === "ID")) return claimed
  const { events } = claims
  return typeof events === "object" && events !== null && !Array.isArray(events) ? "security event" : undefined
}

/** A text says why the claims are no identity. */
export const identityOf = (claims: Claims, mapping: ClaimMapping): Identity | string => {
  const { groupsClaim = "groups", rolesClaim, tenantClaim, userClaim = "sub" } = mapping
  const { exp } = claims
  if (typeof exp !== "number" || !Number.isFinite(exp)) return "the token has no expiry"
  // RFC 8705, RFC 9449: whoever has stolen such a token must not be able to use it here.
  if (claims["cnf"] !== undefined) return "the token is bound to a key, which the broker cannot check"
  // A token of the client credentials grant may have no subject [RFC 7662 2.2].
  const user = claimOf(claims, userClaim) ?? (userClaim === "sub" ? claims["client_id"] : undefined)
  if (typeof user !== "string") return `the token has no text in the claim ${userClaim}`
  const tenant = tenantClaim === undefined ? (mapping.tenant ?? "default") : claimOf(claims, tenantClaim)
  if (typeof tenant !== "string") return `the token has no text in the claim ${tenantClaim}`
  // OpenID Connect's distributed claims, as Entra ID sends for many groups. Without them a deny rule would be skipped.
  if (own(claims["_claim_names"], groupsClaim) !== undefined)
    return `the token refers to its ${groupsClaim} instead of listing them`
  if (groupsClaim === "groups" && String(claims["hasgroups"]) === "true" && claims["groups"] === undefined)
    return "the token says that its user has groups (hasgroups) instead of listing them"
  if (rolesClaim !== undefined && own(claims["_claim_names"], rolesClaim) !== undefined)
    return `the token refers to its ${rolesClaim} instead of listing them`
  const roles = rolesClaim === undefined ? undefined : claimOf(claims, rolesClaim)
  return {
    tenant,
    user,
    groups: textsOf(claimOf(claims, groupsClaim)),
    // As scopes are written.
    roles: typeof roles === "string" ? roles.split(" ").filter((role) => role !== "") : textsOf(roles),
    expiresAtMs: Math.min(exp * 1000, dateMsMax)
  }
}

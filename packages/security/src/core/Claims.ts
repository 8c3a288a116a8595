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

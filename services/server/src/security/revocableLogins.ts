/**
 * Ends the logins of a user's own authenticator when their account is removed or gets another password.
 */
import { hash } from "node:crypto"
import type { AuthenticatorService, Principal } from "@effectmq/security/Authenticator"
import type { FollowRights } from "@effectmq/security/core/RightsChange"

export interface Revocation {
  /** Any text that changes with the account's password, such as its hash. Undefined if there is no such account. It must answer from memory. */
  versionOf(user: string, tenant: string): string | undefined
  /** Reports the accounts whose version may have changed. */
  readonly onChange: FollowRights
}

export const revocableLogins = (revocation: Revocation) => {
  const proofs = new WeakMap<Principal, string>()
  /** A proof is sent to another node with a session, so it does not reveal the version. */
  const currentProof = ({ tenant, user }: Principal): string | undefined => {
    const version = user === undefined ? undefined : revocation.versionOf(user, tenant)
    return version === undefined ? undefined : hash("sha256", version)
  }
  return {
    holds: (principal) => {
      const proof = currentProof(principal)
      return proof !== undefined && (proofs.get(principal) ?? proof) === proof
    },
    proofOf: (principal) => proofs.get(principal),
    // An account that does not exist yet gets a proof that no version has.
    adopt: (principal, proof = proofs.get(principal) ?? currentProof(principal) ?? "") => {
      proofs.set(principal, proof)
      return principal
    },
    onChange: (listener) => revocation.onChange(listener)
  } satisfies Partial<AuthenticatorService>
}

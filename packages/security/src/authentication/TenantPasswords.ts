/**
 * Hashing at the cost that a tenant has chosen, in a format that every node can verify.
 */
import { isFinalized } from "@effectmq/metadata/core/cluster/compatibility"
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { type PasswordPolicy, passwordPolicies, passwordPolicyName } from "@effectmq/schemas/metadata/PasswordPolicy"
import type { PasswordHasher, PasswordHashService } from "../PasswordHash.js"

export const passwordPolicyOf = (image: Image, tenant: string): PasswordPolicy | undefined =>
  Definitions.get(image, passwordPolicies, tenant, passwordPolicyName)?.value

export const passwordsOf = (passwords: PasswordHashService, image: Image, tenant: string): PasswordHasher => {
  if (isFinalized(image)) passwords.allowArgon2?.()
  const policy = passwordPolicyOf(image, tenant)
  return policy === undefined ? passwords : passwords.withPolicy(policy)
}

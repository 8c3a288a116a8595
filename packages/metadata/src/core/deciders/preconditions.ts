/**
 * A command that was computed from the image names the parts that it read, so that it cannot undo a simultaneous change. The leader refuses
 * the command if one of them has changed, and `retryOnConflict` computes it again.
 */
import { roles } from "@effectmq/schemas/metadata/Role"
import { createHash } from "node:crypto"
import { InvalidField } from "@effectmq/schemas/metadata/MetadataError"
import type { MetadataCommand, Precondition } from "@effectmq/schemas/metadata/MetadataCommand"
import { type Json, stableJson } from "@effectmq/schemas/json/StableJson"
import type { User } from "@effectmq/schemas/metadata/User"
import { aclOf, aclRulesOf, type Image, userOf } from "../image/Image.js"

type Part = Precondition["part"]

const readByPart: { readonly [P in Part]: (image: Image, tenant: string, name: string) => unknown } = {
  user: userOf,
  accounts: (image, _, name) => [...image.tenantsById.keys()].sort().flatMap((tenant) => userOf(image, tenant, name) ?? []),
  rule: (image, tenant, id) => aclOf(image, tenant).get(id),
  "user-rules": (image, tenant, name) => aclOf(image, tenant).ofUser(name),
  role: (image, tenant, name) => image.definitions.setOf(roles.kind, tenant).byName.get(name),
  "role-rules": (image, tenant, name) => aclRulesOf(image, tenant).filter(({ who }) => who.role === name),
  tenant: (image, tenant) => image.tenantsById.get(tenant),
  config: (image) => Object.fromEntries(image.configByKey)
}

/** Equal values have equal fingerprints on all nodes. */
export const fingerprintOf = (value: unknown): string =>
  createHash("sha256")
    .update(stableJson((value ?? null) as Json))
    .digest("base64url")

const unchanged = (image: Image, part: Part, tenant: string, name: string): Precondition => ({
  part,
  tenant,
  name,
  fingerprint: fingerprintOf(readByPart[part](image, tenant, name))
})

/** The user must still be `known`, which is undefined if there must be no such user. */
export const sameUser = (tenant: string, name: string, known: User | undefined): Precondition => ({
  part: "user",
  tenant,
  name,
  fingerprint: fingerprintOf(known)
})

export const sameAccounts = (image: Image, name: string) => unchanged(image, "accounts", "", name)
export const sameRule = (image: Image, tenant: string, id: string) => unchanged(image, "rule", tenant, id)
export const sameUserRules = (image: Image, tenant: string, name: string) => unchanged(image, "user-rules", tenant, name)
export const sameRole = (image: Image, tenant: string, name: string) => unchanged(image, "role", tenant, name)
export const sameRoleRules = (image: Image, tenant: string, name: string) => unchanged(image, "role-rules", tenant, name)
export const sameTenant = (image: Image, tenant: string) => unchanged(image, "tenant", tenant, "")
export const sameConfig = (image: Image) => unchanged(image, "config", "", "")

/** The refusal for the first precondition that does not hold. */
export const checkPreconditions = (image: Image, command: MetadataCommand): InvalidField | undefined => {
  const preconditions = "preconditions" in command ? command.preconditions : undefined
  const broken = preconditions?.find(
    ({ fingerprint, name, part, tenant }) => unchanged(image, part, tenant, name).fingerprint !== fingerprint
  )
  if (broken === undefined) return undefined
  const value = [broken.part, broken.name || broken.tenant].join(" ").trim()
  return new InvalidField({ field: "expected", value, reason: "it was changed concurrently" })
}

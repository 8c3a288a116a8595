/**
 * Access keys, for protocols whose clients sign their requests. Checking a signature takes the secret itself, so it is generated and never a
 * password.
 *
 * Invariant: a key is valid only while its user has the password that it had when the key was created. A later user of the same name
 * does not inherit it.
 */
import { randomBytes } from "node:crypto"
import { type Image, userOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { type AccessKey, accessKeys } from "@effectmq/schemas/metadata/AccessKey"
import type { User } from "@effectmq/schemas/metadata/User"
import { passwordProof, stillProves } from "../passwords/core/LoginProof.js"
import type { RightsChange } from "../core/RightsChange.js"

/** The id begins with the tenant, since a client sends nothing else. */
export const generate = (user: User, nowMs: number): { readonly id: string; readonly key: AccessKey } => {
  const proof = passwordProof(user)
  const salt = "salt" in proof ? proof.salt : undefined
  return {
    id: `${user.tenant}.${randomBytes(10).toString("hex")}`,
    key: {
      user: user.name,
      secret: randomBytes(24).toString("hex"),
      createdAtMs: nowMs,
      proof: { by: proof.by === "password" ? "password" : "scram", salt }
    }
  }
}

/** undefined unless the key is valid. */
export const find = (image: Image, id: string): { readonly user: User; readonly secret: string } | undefined => {
  const tenant = id.slice(0, Math.max(0, id.lastIndexOf(".")))
  const key = Definitions.get(image, accessKeys, tenant, id)?.value
  const user = key && userOf(image, tenant, key.user)
  if (key === undefined || user === undefined) return undefined
  return stillProves({ by: key.proof.by, salt: key.proof.salt }, user) ? { user, secret: key.secret } : undefined
}

export const onRemoved = (metadata: MetadataService, listener: (change: RightsChange) => void): (() => void) =>
  metadata.onChange((delta) => {
    // A deleted tenant can have very many keys, so they are not decoded, and one change stands for all of them.
    const deleted = delta.tenants.removed
    for (const tenant of deleted.keys()) if (Definitions.count(delta.before, accessKeys, tenant) > 0) listener({ tenant })
    for (const { before, tenant } of Definitions.changesOf(delta, accessKeys, (one) => !deleted.has(one))) {
      if (before !== undefined) listener({ tenant, user: before.value.user })
    }
  })

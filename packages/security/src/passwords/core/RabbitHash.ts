/**
 * Password hashes of RabbitMQ, so that imported users keep their passwords: a salt of 4 bytes, then the digest of salt and password, all in
 * base64. Stored as `$rabbitmq-sha256$<salt>$<digest>`. They are weak beside ours: a new password gets a hash of ours.
 */
import { createHash, timingSafeEqual } from "node:crypto"

const saltBytes = 4

/** By the name of the algorithm in a definitions file; users of before 3.6 have none. */
const digests: Readonly<Record<string, { readonly name: string; readonly bytes: number } | undefined>> = {
  rabbit_password_hashing_sha256: { name: "sha256", bytes: 32 },
  rabbit_password_hashing_sha512: { name: "sha512", bytes: 64 },
  rabbit_password_hashing_md5: { name: "md5", bytes: 16 },
  "": { name: "sha256", bytes: 32 }
}

/** As it is stored; undefined where it cannot be read. */
export const rabbitHash = (base64: string, algorithm: string): string | undefined => {
  const digest = Object.hasOwn(digests, algorithm) ? digests[algorithm] : undefined
  const bytes = Buffer.from(base64, "base64")
  if (digest === undefined || bytes.length !== saltBytes + digest.bytes) return undefined
  return `$rabbitmq-${digest.name}$${bytes.subarray(0, saltBytes).toString("base64")}$${bytes.subarray(saltBytes).toString("base64")}`
}

const pattern = /^\$rabbitmq-(sha256|sha512|md5)\$([A-Za-z0-9+/=]+)\$([A-Za-z0-9+/=]+)$/

/** Names, in a definitions file, a hash that is given as it is stored here. */
export const ownHashing = "effectmq"

/** A stored hash as a definitions file has it. */
export const exportedHash = (stored: string): { readonly hash: string; readonly algorithm: string } => {
  const [, digestName, ...parts] = pattern.exec(stored) ?? []
  if (digestName === undefined) return { hash: stored, algorithm: ownHashing }
  const hash = Buffer.concat(parts.map((part) => Buffer.from(part, "base64"))).toString("base64")
  return { hash, algorithm: `rabbit_password_hashing_${digestName}` }
}

/** undefined: it is no hash of RabbitMQ. */
export const rabbitSaltOf = (stored: string): Buffer | undefined => {
  const salt = pattern.exec(stored)?.[2]
  return salt === undefined ? undefined : Buffer.from(salt, "base64")
}

/** undefined: it is no hash of RabbitMQ. */
export const verifyRabbitHash = (password: Uint8Array, stored: string): boolean | undefined => {
  const match = pattern.exec(stored)
  if (match === null) return undefined
  const digest = createHash(match[1] as string)
    .update(Buffer.from(match[2] as string, "base64"))
    .update(password)
    .digest()
  const expected = Buffer.from(match[3] as string, "base64")
  return digest.length === expected.length && timingSafeEqual(digest, expected)
}

/**
 * Secrets that the broker generates. They have 256 random bits and cannot be guessed, so one salted SHA-256 protects them as well as scrypt would.
 *
 * The hash has the form of a PHC string, with the salt where `LoginProof` looks for it.
 */
import { createHash, timingSafeEqual } from "node:crypto"

const hashPrefix = "$device-sha256$"
const secretBytes = 32
const saltBytes = 16

/** What `deviceSecretOf` takes. */
export const deviceRandomBytes = secretBytes + saltBytes

const digest = (salt: string, secret: Uint8Array | string): Buffer => createHash("sha256").update(salt).update(secret).digest()

export const deviceSecretOf = (random: Buffer): { readonly secret: string; readonly passwordHash: string } => {
  const secret = `emqd_${random.toString("base64url", 0, secretBytes)}`
  const salt = random.toString("base64", secretBytes, deviceRandomBytes)
  return { secret, passwordHash: `${hashPrefix}${salt}$${digest(salt, secret).toString("base64")}` }
}

export const isDeviceHash = (hash: string | undefined): hash is string => hash?.startsWith(hashPrefix) === true

export const verifyDeviceSecret = (secret: Uint8Array, hash: string): boolean => {
  const [salt = "", stored = ""] = hash.slice(hashPrefix.length).split("$")
  const [given, expected] = [digest(salt, secret), Buffer.from(stored, "base64")]
  return given.length === expected.length && timingSafeEqual(given, expected)
}

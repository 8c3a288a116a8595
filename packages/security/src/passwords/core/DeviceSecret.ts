/**
 * Secrets that the broker generates. They have 256 random bits and cannot be guessed, so one salted SHA-256 protects them as well as scrypt would.
 *
 * The hash has the form of a PHC string, with the current salt where `LoginProof` looks for it. After a rotation with an overlap, it also holds
 * the previous secret, in a form that release 0.10.0 cannot read:
 *
 *     $device-sha256$[previous salt$previous digest$untilMs$]salt$digest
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

const partsOf = (hash: string): Array<string> => hash.slice(hashPrefix.length).split("$")

export const withoutPreviousSecret = (hash: string): string => hashPrefix + partsOf(hash).slice(-2).join("$")

/** A hash that also accepts the current secret of `replaced`, until the given time. */
export const withPreviousSecret = (hash: string, replaced: string, untilMs: number): string =>
  `${withoutPreviousSecret(replaced)}$${untilMs}$${partsOf(hash).slice(-2).join("$")}`

export interface PreviousSecret {
  readonly salt: string
  readonly digest: string
  /** Wall-clock ms, exclusive. */
  readonly untilMs: number
}

/** The secret that a rotation has replaced, if it is still valid at `nowMs`. */
export const previousSecretOf = (hash: string | undefined, nowMs: number): PreviousSecret | undefined => {
  const parts = isDeviceHash(hash) ? partsOf(hash) : []
  if (parts.length !== 5) return undefined
  const untilMs = Number(parts[2])
  return untilMs > nowMs ? { salt: parts[0], digest: parts[1], untilMs } : undefined
}

const matches = (secret: Uint8Array, salt: string, stored: string): boolean => {
  const [given, expected] = [digest(salt, secret), Buffer.from(stored, "base64")]
  return given.length === expected.length && timingSafeEqual(given, expected)
}

/** Returns the salt of the valid secret that was given, or undefined if the secret is wrong. */
export const saltOfDeviceSecret = (secret: Uint8Array, hash: string, nowMs: number): string | undefined => {
  const [salt = "", stored = ""] = partsOf(hash).slice(-2)
  if (matches(secret, salt, stored)) return salt
  const previous = previousSecretOf(hash, nowMs)
  return previous !== undefined && matches(secret, previous.salt, previous.digest) ? previous.salt : undefined
}

/**
 * Password files of Mosquitto, so that users who are taken over keep their passwords. Each line is `name:hash`; hashes are stored as they are:
 *
 * - `$6$<salt>$<hash>`: SHA-512 of the password and the salt;
 * - `$7$<iterations>$<salt>$<hash>`: PBKDF2 with HMAC-SHA-512.
 */
import { createHash, timingSafeEqual } from "node:crypto"

export interface MosquittoHash {
  /** Of PBKDF2; 0: one SHA-512. */
  readonly iterations: number
  readonly salt: Buffer
  readonly hash: Buffer
}

/** More would let a login hold a thread for seconds. */
const iterationsMax = 2_000_000
const hashBytes = 64

const pattern = /^\$(?:6|7\$(\d{1,7}))\$([A-Za-z0-9+/]{8,128}={0,2})\$([A-Za-z0-9+/]{86}==)$/

/** undefined where the text is no such hash, or one beyond the bounds. */
export const parseMosquittoHash = (text: string): MosquittoHash | undefined => {
  const match = pattern.exec(text)
  if (match === null) return undefined
  const iterations = match[1] === undefined ? 0 : Number(match[1])
  const salt = Buffer.from(match[2] as string, "base64")
  const hash = Buffer.from(match[3] as string, "base64")
  const isInBounds = iterations <= iterationsMax && (match[1] === undefined || iterations > 0)
  return isInBounds && hash.length === hashBytes ? { iterations, salt, hash } : undefined
}

/** Of a hash without iterations. */
export const verifySha512 = (password: Uint8Array, { hash, salt }: MosquittoHash): boolean =>
  timingSafeEqual(createHash("sha512").update(password).update(salt).digest(), hash)

export interface PasswordFile {
  readonly users: ReadonlyArray<{ readonly name: string; readonly passwordHash: string }>
  /** Lines that cannot be taken over: whose, and why. */
  readonly skipped: ReadonlyArray<string>
}

export const parsePasswordFile = (text: string): PasswordFile => {
  const steps = parsePasswordFileInSteps(text)
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value
  }
}

/** It yields where the caller may pause. */
export function* parsePasswordFileInSteps(text: string): Generator<undefined, PasswordFile> {
  const hashByName = new Map<string, string>()
  const skipped: Array<string> = []
  for (const [index, line] of text.split(/\r?\n/).entries()) {
    yield undefined
    if (line.trim() === "" || line.startsWith("#")) continue
    const colon = line.indexOf(":")
    const name = line.slice(0, colon)
    const passwordHash = line.slice(colon + 1).trim()
    if (colon < 1) skipped.push(`line ${index + 1}: expected name:hash`)
    else if (parseMosquittoHash(passwordHash) !== undefined) hashByName.set(name, passwordHash)
    else if (passwordHash.startsWith("$")) skipped.push(`${name}: unsupported hash type; supported are $6$ and $7$`)
    else skipped.push(`${name}: the password is not hashed: run mosquitto_passwd -U FILE first`)
  }
  return { users: [...hashByName].map(([name, passwordHash]) => ({ name, passwordHash })), skipped }
}

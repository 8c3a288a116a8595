/**
 * A password hash as text, in the PHC string format: `$argon2id$v=19$m=19456,t=2,p=1$<salt>$<hash>` or
 * `$scrypt$ln=14,r=8,p=1$<salt>$<hash>`, base64 without padding.
 *
 * Parameters are bounded when read, so that a stored text cannot make the broker spend gigabytes or minutes.
 */
export interface ScryptHash {
  /** Binary logarithm of the cost N. */
  readonly costLog2: number
  readonly blockSize: number
  readonly parallelism: number
  readonly salt: Uint8Array
  readonly hash: Uint8Array
}

export interface Argon2Hash {
  readonly memoryKib: number
  readonly passes: number
  readonly parallelism: number
  readonly salt: Uint8Array
  readonly hash: Uint8Array
}

/** The memory that one hash may take. */
export const memoryBytesMax = 256 * 1024 * 1024

const encode = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("base64").replace(/=+$/, "")

/** Bytes of memory that computing such a hash takes. */
export const memoryBytesOf = (parameters: { readonly costLog2: number; readonly blockSize: number }): number =>
  128 * 2 ** parameters.costLog2 * parameters.blockSize

export const formatScrypt = ({ blockSize, costLog2, hash, parallelism, salt }: ScryptHash): string =>
  `$scrypt$ln=${costLog2},r=${blockSize},p=${parallelism}$${encode(salt)}$${encode(hash)}`

const pattern = /^\$scrypt\$ln=(\d{1,2}),r=(\d{1,2}),p=(\d{1,2})\$([A-Za-z0-9+/]{1,128})\$([A-Za-z0-9+/]{1,128})$/

/** undefined where the text is no scrypt hash, or one beyond the bounds. */
export const parseScrypt = (text: string): ScryptHash | undefined => {
  const match = pattern.exec(text)
  if (match === null) return undefined
  const [costLog2, blockSize, parallelism] = [Number(match[1]), Number(match[2]), Number(match[3])]
  const salt = Buffer.from(match[4] as string, "base64")
  const hash = Buffer.from(match[5] as string, "base64")
  const inBounds = costLog2 >= 1 && costLog2 <= 24 && blockSize >= 1 && parallelism >= 1 && parallelism <= 16
  if (!inBounds || memoryBytesOf({ costLog2, blockSize }) > memoryBytesMax) return undefined
  return salt.length < 8 || hash.length < 16 ? undefined : { costLog2, blockSize, parallelism, salt, hash }
}

/** Whether the hash has the cost that was the standard before Argon2id. */
export const isFormerStandard = (text: string | undefined): boolean => text?.startsWith("$scrypt$ln=14,r=8,p=5$") === true

export const formatArgon2 = ({ hash, memoryKib, parallelism, passes, salt }: Argon2Hash): string =>
  `$argon2id$v=19$m=${memoryKib},t=${passes},p=${parallelism}$${encode(salt)}$${encode(hash)}`

const argon2Pattern = /^\$argon2id\$v=19\$m=(\d{1,7}),t=(\d{1,2}),p=(\d{1,2})\$([A-Za-z0-9+/]{1,128})\$([A-Za-z0-9+/]{1,128})$/

/** Returns undefined if the text is no Argon2id hash, or one beyond the bounds. */
export const parseArgon2 = (text: string): Argon2Hash | undefined => {
  const match = argon2Pattern.exec(text)
  if (match === null) return undefined
  const [memoryKib, passes, parallelism] = [Number(match[1]), Number(match[2]), Number(match[3])]
  const salt = Buffer.from(match[4], "base64")
  const hash = Buffer.from(match[5], "base64")
  const inBounds = passes >= 1 && passes <= 16 && parallelism >= 1 && parallelism <= 16 && memoryKib >= 8 * parallelism
  if (!inBounds || memoryKib * 1024 > memoryBytesMax) return undefined
  return salt.length < 8 || hash.length < 16 ? undefined : { memoryKib, passes, parallelism, salt, hash }
}

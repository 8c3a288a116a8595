/**
 * End-to-end encryption of payloads. A sealed payload is a compact JWE [RFC 7516 7.1] with A256GCM and the id of its key in `kid`, so
 * any JOSE library opens it. Each message has a content key of its own.
 */
import { CompactEncrypt, compactDecrypt, decodeProtectedHeader, exportJWK, generateKeyPair, generateSecret, type JWK } from "jose"

/** A JWK with an id: 256 shared bits (`oct`), or an EC, X25519 or RSA key, whose public part only seals. */
export type SealKey = JWK & { readonly kid: string }

export interface Unsealed {
  readonly payload: Uint8Array
  readonly keyId: string
  readonly contentType: string | undefined
}

export class SealError extends Error {
  override readonly name = "SealError"

  constructor(
    /** `unknown-key`: fetch newer keys and try again. `invalid`: the payload was altered, or the key is wrong. */
    readonly reason: "not-sealed" | "unknown-key" | "invalid" | "bad-key",
    message: string,
    cause?: unknown
  ) {
    super(message, { cause })
  }
}

const enc = "A256GCM"
const agreement = "ECDH-ES+A256KW"

/** The key chooses the algorithm. A message never does. */
const algorithmOf = ({ alg, kty }: SealKey): string =>
  alg ?? (kty === "oct" ? "A256KW" : kty === "RSA" ? "RSA-OAEP-256" : agreement)

/** `shared`: one secret seals and opens. `pair`: publishers get only `publicKeyOf(key)` and cannot read. */
export const generateKey = async (kid: string, kind: "shared" | "pair" = "shared"): Promise<SealKey> => {
  const key =
    kind === "shared"
      ? await generateSecret("A256KW", { extractable: true })
      : (await generateKeyPair(agreement, { crv: "P-256", extractable: true })).privateKey
  return { ...(await exportJWK(key)), kid }
}

const publicKeys = new WeakMap<SealKey, SealKey>()

export const publicKeyOf = (key: SealKey): SealKey => {
  if (key.kty === "oct") throw new SealError("bad-key", `key ${key.kid} is a shared secret: it has no public part`)
  // jose caches what it has imported by the object.
  let found = publicKeys.get(key)
  if (found === undefined) {
    const { d, p, q, dp, dq, qi, key_ops, ...rest } = key
    found = rest
    publicKeys.set(key, found)
  }
  return found
}

export const seal = async (
  payload: string | Uint8Array,
  key: SealKey,
  { contentType }: { readonly contentType?: string } = {}
): Promise<Uint8Array> => {
  if (typeof key.kid !== "string" || key.kid === "") throw new SealError("bad-key", "a key needs an id in kid")
  const encoder = new TextEncoder()
  const header = { alg: algorithmOf(key), enc, kid: key.kid, ...(contentType === undefined ? {} : { cty: contentType }) }
  try {
    const jwe = new CompactEncrypt(typeof payload === "string" ? encoder.encode(payload) : payload).setProtectedHeader(header)
    return encoder.encode(await jwe.encrypt(key.kty === "oct" ? key : publicKeyOf(key)))
  } catch (cause) {
    throw new SealError("bad-key", `key ${key.kid} cannot seal: ${(cause as Error).message}`, cause)
  }
}

const keyIdOf = (text: string): unknown => {
  try {
    if (text.split(".", 6).length === 5) return decodeProtectedHeader(text).kid
  } catch {
    // Reported below.
  }
  throw new SealError("not-sealed", "the payload is not a compact JWE")
}

/** Opens a payload with the key that it names. To rotate, give readers the new key first, then seal with it. */
export const unseal = async (sealed: string | Uint8Array, keys: ReadonlyArray<SealKey>): Promise<Unsealed> => {
  const text = typeof sealed === "string" ? sealed : new TextDecoder().decode(sealed)
  const keyId = keyIdOf(text)
  const key = keys.find(({ kid }) => kid === keyId)
  if (key === undefined) throw new SealError("unknown-key", `there is no key with the id ${JSON.stringify(keyId)}`)
  try {
    const options = { keyManagementAlgorithms: [algorithmOf(key)], contentEncryptionAlgorithms: [enc] }
    const { plaintext, protectedHeader } = await compactDecrypt(text, key, options)
    return { payload: plaintext, keyId: key.kid, contentType: protectedHeader.cty }
  } catch (cause) {
    throw new SealError("invalid", `key ${key.kid} does not open the payload: ${(cause as Error).message}`, cause)
  }
}

/**
 * AES-256 key wrap [RFC 3394]. It needs no nonce, and detects a wrong key.
 */
import { createCipheriv, createDecipheriv } from "node:crypto"

export const keyBytes = 32
export const wrappedKeyBytes = keyBytes + 8

const algorithm = "id-aes256-wrap"
const initialValue = Buffer.alloc(8, 0xa6)

export const wrapKey = (wrapping: Uint8Array, key: Uint8Array): Buffer => {
  const cipher = createCipheriv(algorithm, wrapping, initialValue)
  return Buffer.concat([cipher.update(key), cipher.final()])
}

/** undefined if it is damaged, or another key wrapped it. */
export const unwrapKey = (wrapping: Uint8Array, wrapped: Uint8Array): Buffer | undefined => {
  if (wrapped.length !== wrappedKeyBytes) return undefined
  try {
    const decipher = createDecipheriv(algorithm, wrapping, initialValue)
    return Buffer.concat([decipher.update(wrapped), decipher.final()])
  } catch {
    return undefined
  }
}

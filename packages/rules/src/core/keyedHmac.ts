/**
 * HMAC-SHA256 [RFC 2104] for many payloads with the same key and the same prefix.
 *
 * The result is that of `createHmac`, which prepares the key again for each payload, and leaves a native object to the collector. For a short
 * payload, those two steps cost more than the hashes.
 */
import { createHmac, hash } from "node:crypto"

const blockBytes = 64
const digestBytes = 32

/** One block of the padded key, followed by room for `spareBytes`. */
const padOf = (key: Buffer, mask: number, spareBytes: number): Buffer => {
  const pad = Buffer.alloc(blockBytes + spareBytes, mask)
  for (let at = 0; at < key.length; at++) pad[at] ^= key[at]
  return pad
}

/** Holds the input of the inner hash. A payload that does not fit is not worth the copy. */
const scratchMemory = new ArrayBuffer(4096)
const scratch = new Uint8Array(scratchMemory)

/** Returns a function that gives the code of `prefix` and a payload, in base64url. */
export const keyedHmac = (secret: string, prefix: string): ((payload: Uint8Array) => string) => {
  const key = Buffer.byteLength(secret) > blockBytes ? hash("sha256", secret, "buffer") : Buffer.from(secret)
  const head = padOf(key, 0x36, Buffer.byteLength(prefix))
  head.write(prefix, blockBytes)
  const outer = padOf(key, 0x5c, digestBytes)
  return (payload) => {
    const sizeBytes = head.length + payload.length
    if (sizeBytes > scratch.length) return createHmac("sha256", secret).update(prefix).update(payload).digest("base64url")
    scratch.set(head)
    scratch.set(payload, head.length)
    const digest = hash("sha256", new Uint8Array(scratchMemory, 0, sizeBytes), "latin1")
    for (let at = 0; at < digestBytes; at++) outer[blockBytes + at] = digest.charCodeAt(at)
    return hash("sha256", outer, "base64url")
  }
}

/**
 * A digest for work on very many items. `createHash` makes a native object each time, which the garbage collector has to finalize.
 */
import * as crypto from "node:crypto"

/** `crypto.hash` exists since Node 20.12. The encoding `binary` gives one character for each byte. */
export const digestOf = (algorithm: string, data: string | Uint8Array, encoding: "hex" | "binary"): string =>
  crypto.hash === undefined ? crypto.createHash(algorithm).update(data).digest(encoding) : crypto.hash(algorithm, data, encoding)

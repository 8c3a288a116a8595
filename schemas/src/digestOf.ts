/**
 * A digest for work on very many items. `createHash` makes a native object each time, which the garbage collector has to finalize.
 */
import { hash } from "node:crypto"

/** The encoding `binary` gives one character for each byte. */
export const digestOf = (algorithm: string, data: string | Uint8Array, encoding: "hex" | "binary"): string =>
  hash(algorithm, data, encoding)

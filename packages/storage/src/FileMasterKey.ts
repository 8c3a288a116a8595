/**
 * Master keys from a file: one on each line, 32 bytes in base64 or hex. The first wraps, all unwrap. Lines that begin with `#` are comments.
 * The file is read at each use, so a rotation needs no restart.
 *
 * A wrapped key is `file:<fingerprint of the master key>:<AES key wrap, base64>`.
 */
import { createHmac } from "node:crypto"
import { readFile } from "node:fs/promises"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { unwrapKey, wrapKey } from "./encryption/keyWrap.js"
import { MasterKey, type MasterKeyService } from "./encryption/MasterKey.js"
import { definiteError } from "./WriteOutcome.js"

export interface FileMasterKeyOptions {
  readonly path: string
}

const fingerprintOf = (key: Uint8Array): string =>
  createHmac("sha256", key).update("effectmq master key").digest("hex").slice(0, 16)

const parse = (line: string): Buffer | undefined =>
  /^[0-9a-f]{64}$/i.test(line) ? Buffer.from(line, "hex") : /^[\w+/-]{43}=?$/.test(line) ? Buffer.from(line, "base64") : undefined

export const make = ({ path }: FileMasterKeyOptions): MasterKeyService => {
  const failure = (problem: string) => definiteError({ reason: "io", message: `the key file ${path} ${problem}` })
  const keys = Effect.gen(function* () {
    const text = yield* Effect.tryPromise({
      try: () => readFile(path, "utf8"),
      catch: (cause) => failure(`cannot be read: ${(cause as Error).message}`)
    })
    const found: Array<Buffer> = []
    for (const [index, line] of text.split("\n").entries()) {
      if (/^\s*(#|$)/.test(line)) continue
      const key = parse(line.trim())
      if (key === undefined) return yield* failure(`has no key in line ${index + 1}: generate one with openssl rand -base64 32`)
      found.push(key)
    }
    return found.length > 0 ? found : yield* failure("holds no key: generate one with openssl rand -base64 32")
  })
  const recognizes = (wrapped: string) => wrapped.startsWith("file:")
  return {
    recognizes,
    wrap: (key) => Effect.map(keys, ([master]) => `file:${fingerprintOf(master)}:${wrapKey(master, key).toString("base64")}`),
    unwrap: (wrapped) =>
      Effect.gen(function* () {
        const [kind, fingerprint, body = ""] = wrapped.split(":")
        if (!recognizes(wrapped)) return yield* failure(`cannot unwrap a key that ${kind} has wrapped`)
        const all = yield* keys
        const master = all.find((key) => fingerprintOf(key) === fingerprint)
        if (master === undefined) {
          return yield* failure(`does not hold the master key ${fingerprint}, only ${all.map(fingerprintOf).join(", ")}`)
        }
        return unwrapKey(master, Buffer.from(body, "base64")) ?? (yield* failure("does not unwrap it: the stored key is damaged"))
      })
  }
}

export const layer = (options: FileMasterKeyOptions): Layer.Layer<MasterKey> => Layer.succeed(MasterKey, make(options))

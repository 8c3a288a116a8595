/**
 * A master key in Vault's transit engine. The token needs `update` on `<mount>/encrypt/<key>` and `<mount>/decrypt/<key>`.
 */
import { readFile } from "node:fs/promises"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Agent, request } from "undici"
import { MasterKey, type MasterKeyService } from "./MasterKey.js"
import { StorageError } from "./StorageError.js"

export interface VaultMasterKeyOptions {
  readonly url: string
  /** The name of the transit key. */
  readonly key: string
  /** Default: `transit`. */
  readonly mount?: string | undefined
  readonly namespace?: string | undefined
  /** Without this and `tokenFile` none is sent: for a Vault proxy that adds its own. */
  readonly token?: string | undefined
  /** Read at each call, so that Vault's agent can renew it. */
  readonly tokenFile?: string | undefined
  readonly caFile?: string | undefined
  /** Default: 10 s. */
  readonly timeoutMs?: number | undefined
}

interface Answer {
  readonly data?: Readonly<Record<string, unknown>>
  readonly errors?: unknown
}

const answerBytesMax = 64 * 1024

const parse = (text: string): Answer => {
  try {
    return JSON.parse(text) ?? {}
  } catch {
    return {}
  }
}

export const make = (options: VaultMasterKeyOptions): MasterKeyService => {
  const { caFile, key, mount = "transit", namespace, timeoutMs = 10_000, tokenFile } = options
  const url = options.url.replace(/\/+$/, "")

  const post = async (action: string, body: object, field: string, signal: AbortSignal): Promise<string> => {
    const token = tokenFile === undefined ? options.token : (await readFile(tokenFile, "utf8")).trim()
    const connect = caFile === undefined ? {} : { ca: await readFile(caFile) }
    const dispatcher = new Agent({ connect, maxResponseSize: answerBytesMax })
    try {
      const response = await request(`${url}/v1/${mount}/${action}/${encodeURIComponent(key)}`, {
        method: "POST",
        headers: { "content-type": "application/json", "x-vault-token": token, "x-vault-namespace": namespace },
        body: JSON.stringify(body),
        dispatcher,
        signal
      })
      const { data, errors } = parse(await response.body.text())
      const value = data?.[field]
      if (response.statusCode === 200 && typeof value === "string") return value
      const said = Array.isArray(errors) ? `: ${errors.join("; ").replace(/\s+/g, " ").trim()}` : ""
      throw new Error(`status ${response.statusCode}${said}`)
    } finally {
      await dispatcher.destroy()
    }
  }

  const call = (action: "encrypt" | "decrypt", body: object, field: string) => {
    const failure = (problem: string) =>
      new StorageError({ reason: "io", message: `Vault at ${url} does not ${action} with ${mount}/${key}: ${problem}` })
    return Effect.tryPromise({
      try: (signal) => post(action, body, field, signal),
      catch: (cause) => failure((cause as Error).message || String((cause as NodeJS.ErrnoException).code))
    }).pipe(Effect.timeoutFail({ duration: timeoutMs, onTimeout: () => failure(`no answer in ${timeoutMs} ms`) }))
  }

  const recognizes = (wrapped: string) => wrapped.startsWith("vault:")
  return {
    recognizes,
    wrap: (plain) => call("encrypt", { plaintext: Buffer.from(plain).toString("base64") }, "ciphertext"),
    unwrap: (ciphertext) =>
      recognizes(ciphertext)
        ? Effect.map(call("decrypt", { ciphertext }, "plaintext"), (text) => Buffer.from(text, "base64"))
        : new StorageError({ reason: "io", message: "it was not wrapped by Vault: keep the key file until after a rotation" })
  }
}

export const layer = (options: VaultMasterKeyOptions): Layer.Layer<MasterKey> => Layer.succeed(MasterKey, make(options))

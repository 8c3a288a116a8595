/**
 * A master key in Vault's transit engine. The token needs `update` on `<mount>/encrypt/<key>` and `<mount>/decrypt/<key>`.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import { readFile } from "node:fs/promises"
import { setTimeout as delay } from "node:timers/promises"
import type { HttpAnswer } from "@effectmq/runtime/http/HttpMessages"
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import { retryAfterMs } from "@effectmq/schemas/limits/HttpAnswers"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { MasterKey, type MasterKeyService } from "./encryption/MasterKey.js"
import { definiteError } from "./WriteOutcome.js"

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
  /** The time limit of one call with its redirects and retries. Default: 10 s. */
  readonly timeoutMs?: number | undefined
}

interface Answer {
  readonly data?: Readonly<Record<string, unknown>>
  readonly errors?: unknown
}

const answerBytesMax = 64 * 1024

const redirectsMax = 3
const retriesMax = 4
const firstPauseMs = 250

/** 412: a standby has not yet seen the token. 501 means that Vault is not initialized, which does not pass by itself. */
const isTransient = (status: number): boolean => status === 412 || status === 429 || (status >= 500 && status !== 501)

/** Where a standby sends the request. The token and the key must not leave TLS. */
const redirected = (from: URL, location: string): URL => {
  const to = new URL(location, from)
  if (to.protocol === "https:" || (to.protocol === "http:" && from.protocol === "http:")) return to
  throw new Error(`it redirects from ${from.protocol}// to ${to.protocol}//${to.host}, which is not followed`)
}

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
    const http = OutgoingHttp.direct({ tls: caFile === undefined ? {} : { ca: await readFile(caFile) } })
    const untilMs = performance.now() + timeoutMs
    const send = async (to: URL, redirects: number): Promise<HttpAnswer> => {
      const response = await http.send({
        url: to,
        method: "POST",
        headers: { "content-type": "application/json", "x-vault-token": token, "x-vault-namespace": namespace },
        body: JSON.stringify(body),
        answerBytesMax,
        isRepeatable: true,
        signal
      })
      const location = response.headers.get("location")
      if (![301, 302, 307, 308].includes(response.status) || location === undefined) return response
      if (redirects === redirectsMax) throw new Error(`more than ${redirectsMax} redirects`)
      return send(redirected(to, location), redirects + 1)
    }
    try {
      for (let retries = 0; ; retries++) {
        const response = await send(new URL(`${url}/v1/${mount}/${action}/${encodeURIComponent(key)}`), 0)
        const { data, errors } = parse(response.body.toString())
        const value = data?.[field]
        if (response.status === 200 && typeof value === "string") return value
        const askedMs = retryAfterMs(response.headers, Date.now())
        const pauseMs = Math.max(askedMs, backoffMs({ firstMs: firstPauseMs }, retries))
        if (!isTransient(response.status) || retries === retriesMax || performance.now() + pauseMs >= untilMs) {
          const said = Array.isArray(errors) ? `: ${errors.join("; ").replace(/\s+/g, " ").trim()}` : ""
          throw new Error(`status ${response.status}${said}`)
        }
        await delay(pauseMs, undefined, { signal })
      }
    } finally {
      await http.close()
    }
  }

  const call = (action: "encrypt" | "decrypt", body: object, field: string) => {
    const failure = (problem: string) =>
      definiteError({ reason: "io", message: `Vault at ${url} does not ${action} with ${mount}/${key}: ${problem}` })
    return Effect.tryPromise({
      try: (signal) => post(action, body, field, signal),
      catch: (cause) => failure((cause as Error).message || String((cause as NodeJS.ErrnoException).code))
    }).pipe(Effect.timeoutOrElse({ duration: timeoutMs, orElse: () => Effect.fail(failure(`no answer in ${timeoutMs} ms`)) }))
  }

  const recognizes = (wrapped: string) => wrapped.startsWith("vault:")
  return {
    recognizes,
    wrap: (plain) => call("encrypt", { plaintext: Buffer.from(plain).toString("base64") }, "ciphertext"),
    unwrap: (ciphertext) =>
      recognizes(ciphertext)
        ? Effect.map(call("decrypt", { ciphertext }, "plaintext"), (text) => Buffer.from(text, "base64"))
        : definiteError({ reason: "io", message: "it was not wrapped by Vault: keep the key file until after a rotation" })
  }
}

export const layer = (options: VaultMasterKeyOptions): Layer.Layer<MasterKey> => Layer.succeed(MasterKey, make(options))

/**
 * The access token of one OAuth client, from the client credentials grant [RFC 6749 4.4]. All connections share it until it nears its expiry,
 * as in Kafka's own clients [KIP-768].
 *
 * Invariant: at most one request is in flight, and neither a failing server nor a broker that refuses the token causes a request without a pause.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import { basicLogin, Overloaded, requestJson } from "./http.js"

export interface OAuthClient {
  readonly tokenUrl: string
  readonly clientId: string
  readonly clientSecret: string
  readonly scope: string | undefined
}

/** Times are on the monotonic clock. */
interface Token {
  readonly text: string
  readonly fetchedAtMs: number
  readonly expiresAtMs: number
  renewAtMs: number
  isRefused: boolean
}

const lifetimeShare = 0.8
/** Applies if neither the response nor the token names an expiry. */
const usualLifetimeMs = 300_000
const afterFailure = { firstMs: 1000, maxMs: 60_000, jitter: [0.75, 1] } as const
const afterRefusal = { firstMs: 5000, maxMs: 300_000 }
const pauseMsMax = 3_600_000

const lifetimeOfJwt = (token: string): number => {
  try {
    return JSON.parse(Buffer.from(token.split(".")[1], "base64url").toString()).exp * 1000 - Date.now()
  } catch {
    return Number.NaN
  }
}

export class AccessToken {
  private token: Token | undefined
  private request: Promise<string> | undefined
  private failure: { readonly error: unknown; readonly count: number; readonly untilMs: number } | undefined
  /** The tokens that brokers have refused since the last accepted login. */
  private refusedCount = 0

  constructor(private readonly client: OAuthClient) {}

  async get(): Promise<string> {
    const { failure, token } = this
    if (token !== undefined && performance.now() < token.renewAtMs) return token.text
    try {
      if (failure !== undefined && performance.now() < failure.untilMs) throw failure.error
      this.request ??= this.fetch().finally(() => (this.request = undefined))
      return await this.request
    } catch (error) {
      if (token !== undefined && !token.isRefused && performance.now() < token.expiresAtMs) return token.text
      throw error
    }
  }

  /** The token may have been revoked, so it is replaced early. Each further refused token is kept twice as long. */
  noteRefusal(text: string): void {
    const { token } = this
    if (token?.text !== text || token.isRefused) return
    token.isRefused = true
    token.renewAtMs = Math.min(token.renewAtMs, token.fetchedAtMs + backoffMs(afterRefusal, this.refusedCount++))
  }

  /** One broker may refuse a token that the others accept, so only a token that no broker has refused ends the back-off. */
  noteAcceptance(): void {
    if (this.token?.isRefused === false && performance.now() - this.token.fetchedAtMs > afterRefusal.maxMs) this.refusedCount = 0
  }

  private async fetch(): Promise<string> {
    const { clientId, clientSecret, scope, tokenUrl } = this.client
    const form = new URLSearchParams({ grant_type: "client_credentials", ...(scope !== undefined && { scope }) })
    const fetchedAtMs = performance.now()
    try {
      const answer = await requestJson(tokenUrl, basicLogin(encodeURIComponent(clientId), encodeURIComponent(clientSecret)), form)
      const { access_token: text, expires_in: seconds } = (answer ?? {}) as Readonly<Record<string, unknown>>
      if (typeof text !== "string") throw new Error(`${tokenUrl} gave no access token`)
      const lifetimeMs = [Number(seconds) * 1000, lifetimeOfJwt(text)].find((ms) => ms > 0) ?? usualLifetimeMs
      const [expiresAtMs, renewAtMs] = [fetchedAtMs + lifetimeMs, fetchedAtMs + lifetimeShare * lifetimeMs]
      this.token = { text, fetchedAtMs, expiresAtMs, renewAtMs, isRefused: false }
      this.failure = undefined
      return text
    } catch (error) {
      const count = this.failure?.count ?? 0
      const askedMs = error instanceof Overloaded ? Math.min(error.pauseMs, pauseMsMax) : 0
      const untilMs = performance.now() + Math.max(askedMs, backoffMs(afterFailure, count, Math.random()))
      this.failure = { error, count: count + 1, untilMs }
      throw error
    }
  }
}

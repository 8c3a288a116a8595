/**
 * The HTTP side of an OAuth 2.0 issuer: discovery [OpenID Connect Discovery 4], and calls of its endpoints.
 *
 * Only configured addresses are called, and those that the issuer's own document names; none that a token names. Redirects are not followed.
 */
import { isPrivateUrl } from "@effectmq/schemas/limits/isPrivateUrl"
import type { HttpRequest } from "@effectmq/runtime/http/HttpMessages"
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import type { Claims } from "../core/Claims.js"
import { CircuitBreaker } from "../CircuitBreaker.js"

export interface OAuthClient {
  readonly clientId: string
  readonly clientSecret?: string | undefined
}

export type Endpoint = "jwks_uri" | "introspection_endpoint" | "authorization_endpoint" | "token_endpoint"

const answerBytesMax = 1024 * 1024
const discoveryMs = 60 * 60_000

/** A status of 4xx: the issuer objects to the request. */
export class RequestRefused extends Error {}

const jsonOf = (body: Buffer): Claims | undefined => {
  try {
    const value: unknown = JSON.parse(body.toString())
    return typeof value === "object" && value !== null ? (value as Claims) : undefined
  } catch {
    return undefined
  }
}

export class Issuer {
  private readonly breakersByUrl = new Map<string, CircuitBreaker>()
  private discovered: { readonly document: Claims; readonly atMs: number } | undefined

  constructor(
    readonly name: string,
    private readonly timeoutMs: number,
    private readonly nowMs: () => number
  ) {}

  async endpoint(name: Endpoint): Promise<string> {
    if (this.discovered === undefined || this.nowMs() - this.discovered.atMs > discoveryMs) {
      const document = await this.get(`${this.name.replace(/\/$/, "")}/.well-known/openid-configuration`)
      if (document["issuer"] !== this.name) throw new Error(`discovery names the issuer ${JSON.stringify(document["issuer"])}`)
      this.discovered = { document, atMs: this.nowMs() }
    }
    const url = this.discovered.document[name]
    if (typeof url !== "string" || !isPrivateUrl(url)) throw new Error(`discovery names no ${name} with https`)
    return url
  }

  get(url: string): Promise<Claims> {
    return this.request(url, { headers: { accept: "application/json" } })
  }

  /** A client with a secret authenticates by HTTP Basic [RFC 6749 2.3.1]. */
  post(url: string, { clientId, clientSecret }: OAuthClient, form: Readonly<Record<string, string>>): Promise<Claims> {
    const body = new URLSearchParams(form)
    const headers: Record<string, string> = { accept: "application/json" }
    if (clientSecret === undefined) body.set("client_id", clientId)
    else headers["authorization"] = `Basic ${btoa(`${encodeURIComponent(clientId)}:${encodeURIComponent(clientSecret)}`)}`
    return this.request(url, { method: "POST", headers, body })
  }

  private async request(url: string, parts: Pick<HttpRequest, "method" | "headers" | "body">): Promise<Claims> {
    const breaker = this.breakersByUrl.get(url) ?? new CircuitBreaker(this.nowMs)
    this.breakersByUrl.set(url, breaker)
    const send = async () => {
      if (!isPrivateUrl(url)) throw new Error("not an https address")
      const { timeoutMs } = this
      const { body, status } = await OutgoingHttp.shared.send({ ...parts, url, timeoutMs, answerBytesMax, isRepeatable: true })
      return { status, answer: jsonOf(body) }
    }
    // An error status does not open the breaker: it may be about this one token, which any client can choose.
    const { answer, status } = await breaker.call(
      () => send().catch((cause) => Promise.reject(new Error(url, { cause }))),
      () => false
    )
    if (status === 200 && answer !== undefined) return answer
    const code = typeof answer?.["error"] === "string" ? ` ${answer["error"].slice(0, 100)}` : ""
    const message = `${url} answered ${status === 200 ? "no JSON" : status}${code}`
    throw status >= 400 && status < 500 && status !== 429 ? new RequestRefused(message) : new Error(message)
  }
}

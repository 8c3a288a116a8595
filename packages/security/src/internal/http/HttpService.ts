/**
 * Sends requests to a team's own service for logins and rights. Redirects are not followed, because the requests carry passwords.
 */
import { readBody } from "@effectmq/schemas/limits/HttpAnswers"
import type { HttpRequest } from "../../core/internal/RequestTemplate.js"
import { CircuitBreaker } from "../CircuitBreaker.js"

export interface HttpAnswer {
  readonly status: number
  readonly contentType: string
  readonly text: string
}

export type Send = (request: HttpRequest) => Promise<HttpAnswer>

const answerBytesMax = 256 * 1024

/** A client can provoke status 500 with its own text, so only these statuses count as an outage for everybody. */
const outageStatuses = [429, 502, 503, 504]

export const unexpectedStatus = (status: number): Error => new Error(`the HTTP service answered with status ${status}`)

/** The service cannot be reached, or says that it is overloaded. */
export class ServiceDown extends Error {}

export const httpService = (timeoutMs: number, nowMs: () => number): Send => {
  const breaker = new CircuitBreaker(nowMs)
  const exchange = async ({ body, headers, method, url }: HttpRequest): Promise<HttpAnswer> => {
    const signal = AbortSignal.timeout(timeoutMs)
    const send = () => fetch(url, { method, headers, body: body ?? null, redirect: "manual", signal })
    // The service may have closed an idle connection just now.
    const response = await send().catch((error) =>
      ["UND_ERR_SOCKET", "ECONNRESET"].includes(error?.cause?.code) ? send() : Promise.reject(error)
    )
    const text = (await readBody(response.body, answerBytesMax)).toString()
    if (outageStatuses.includes(response.status)) throw unexpectedStatus(response.status)
    return { status: response.status, contentType: response.headers.get("content-type") ?? "", text }
  }
  return (request) =>
    breaker
      .call(
        () => exchange(request),
        () => false
      )
      .catch((cause) => Promise.reject(new ServiceDown(`the HTTP service at ${new URL(request.url).host} failed`, { cause })))
}

/**
 * Sends requests to a team's own service for logins and rights. Redirects are not followed, because the requests carry passwords.
 */
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import type { HttpRequest } from "../core/RequestTemplate.js"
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

/** Many services refuse a client with such a status. 408 says nothing about the client. */
export const isRefusal = (status: number): boolean => status >= 400 && status < 500 && status !== 408

export const unexpectedStatus = (status: number): Error => new Error(`the HTTP service answered with status ${status}`)

/** The service cannot be reached, or says that it is overloaded. */
export class ServiceDown extends Error {}

export const httpService = (timeoutMs: number, nowMs: () => number): Send => {
  const breaker = new CircuitBreaker(nowMs)
  const exchange = async (request: HttpRequest): Promise<HttpAnswer> => {
    const { body, headers, status } = await OutgoingHttp.shared.send({
      ...request,
      timeoutMs,
      answerBytesMax,
      isRepeatable: true
    })
    if (outageStatuses.includes(status)) throw unexpectedStatus(status)
    return { status, contentType: headers.get("content-type") ?? "", text: body.toString() }
  }
  return (request) =>
    breaker
      .call(
        () => exchange(request),
        () => false
      )
      .catch((cause) => Promise.reject(new ServiceDown(`the HTTP service at ${new URL(request.url).host} failed`, { cause })))
}

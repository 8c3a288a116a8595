/**
 * One request with JSON in and out, for both APIs that the operator calls.
 */
import * as ByteSize from "effect/ByteSize"
import type { HttpClient } from "effect/http/HttpClient"
import * as HttpClientRequest from "effect/http/HttpClientRequest"
import * as HttpIncomingMessage from "effect/http/HttpIncomingMessage"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import type { AdminRequest } from "../core/Step.js"

export class RequestFailed extends Data.TaggedError("RequestFailed")<{
  /** 0: there was no answer. */
  readonly status: number
  readonly message: string
}> {}

export interface JsonRequest {
  readonly method: AdminRequest["method"]
  readonly url: string
  readonly token: string
  readonly body?: object | undefined
  readonly contentType?: string | undefined
  readonly timeoutMs: number
}

/** A page of 500 pods has about 10 MiB. */
const answerBytesMax = 64 * 1024 * 1024

/** Makes it an error to read a larger response. */
export const withAnswerLimit = <A, E, R>(request: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.provideService(request, HttpIncomingMessage.MaxBodySize, ByteSize.bytes(answerBytesMax))

const parsed = (text: string): unknown => {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

export const requestJson = (
  client: HttpClient,
  { body, contentType = "application/json", method, timeoutMs, token, url }: JsonRequest
): Effect.Effect<unknown, RequestFailed> => {
  const failed = (status: number, why: string) =>
    new RequestFailed({ status, message: `${method} ${new URL(url).pathname}: ${why}` })
  const bare = HttpClientRequest.bearerToken(HttpClientRequest.make(method)(url), token)
  return client.execute(body === undefined ? bare : HttpClientRequest.bodyText(bare, JSON.stringify(body), contentType)).pipe(
    Effect.flatMap((response) => Effect.map(response.text, (text) => ({ status: response.status, answer: parsed(text) }))),
    withAnswerLimit,
    Effect.mapError((error) => failed(0, error.cause instanceof Error ? error.cause.message : error.message)),
    Effect.timeoutOrElse({ duration: timeoutMs, orElse: () => Effect.fail(failed(0, `no answer within ${timeoutMs} ms`)) }),
    Effect.flatMap(({ answer, status }) =>
      status < 300
        ? Effect.succeed(answer)
        : Effect.fail(failed(status, (answer as { readonly message?: string } | undefined)?.message ?? `status ${status}`))
    )
  )
}

/** 404 becomes undefined. */
export const orMissing = <A, R>(request: Effect.Effect<A, RequestFailed, R>): Effect.Effect<A | undefined, RequestFailed, R> =>
  Effect.catchIf(
    request,
    ({ status }) => status === 404,
    () => Effect.succeed(undefined)
  )

/**
 * Writes a long JSON answer to its client, as fast as the client reads it.
 *
 * The HTTP server of `@effect/platform-node` would wait for a stalled client without a limit. Here a stalled client or a failed
 * stream closes the connection before the last chunk, so the client sees an error.
 */
import assert from "node:assert"
import { ServerResponse } from "node:http"
import * as NodeHttpServerRequest from "@effect/platform-node/NodeHttpServerRequest"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import type { HttpServerResponse } from "effect/http/HttpServerResponse"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { disconnect } from "./disconnect.js"
import { AdminError, errorResponse } from "./AdminRequest.js"
import { HttpConnection } from "./HttpConnection.js"
import { type LazyFragment, longBodyOf, unreadMsMax, wholeResponseOf } from "./Portion.js"

const failed = new AdminError({ status: 500, error: "Internal", message: "the request failed: see the log of the broker" })

/** Any other response is left to the HTTP server, which skips a response that has ended. */
export const sendLongAnswer = (response: HttpServerResponse, waitMsMax = unreadMsMax) =>
  Effect.flatMap(HttpServerRequest.HttpServerRequest, (request) => {
    const body = longBodyOf(response)
    if (body === undefined) return Effect.succeed(response)
    // The first portion is computed already. Ending the stream there releases the answer.
    if (request.method === "HEAD") return Effect.as(Stream.runHead(body), response)
    // HTTP/1.0 has no chunks, so its client, often a proxy, would take a closed connection for the end of the answer.
    if (NodeHttpServerRequest.toIncomingMessage(request).httpVersion === "1.0")
      return Effect.catchDefect(Effect.interruptible(wholeResponseOf(response)), (defect) =>
        Effect.as(Effect.logError("a long answer failed", defect), errorResponse(failed))
      )
    const outgoing = NodeHttpServerRequest.toServerResponse(request)
    assert(outgoing instanceof ServerResponse, "the admin API does not speak HTTP/2")
    outgoing.writeHead(response.status, response.headers)
    const write = (take: LazyFragment) =>
      Effect.callback<void, Error>((resume) => {
        outgoing.write(take(), (error) => resume(error ? Effect.fail(error) : Effect.void))
        HttpConnection.of(outgoing.req.socket)?.noteWritten()
      })
    return Stream.runForEach(body, (take) => Effect.timeout(write(take), waitMsMax)).pipe(
      Effect.interruptible,
      Effect.catchCause((cause) => {
        disconnect(request)
        return Cause.hasDies(cause) ? Effect.logError("a long answer failed after it had begun", cause) : Effect.void
      }),
      Effect.map(() => {
        outgoing.end()
        return response
      }),
      Effect.uninterruptible
    )
  })

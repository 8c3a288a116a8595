/**
 * Closes a request's connection, even if the client does not read.
 */
import * as NodeHttpServerRequest from "@effect/platform-node/NodeHttpServerRequest"
import type { HttpServerRequest } from "effect/http/HttpServerRequest"

export const disconnect = (request: HttpServerRequest): void => {
  const { httpVersion, socket } = NodeHttpServerRequest.toIncomingMessage(request)
  try {
    // HTTP/1.0 has no chunks, so its client, often a proxy, would take an ordinary close for the end of the response.
    if (httpVersion === "1.0") socket.resetAndDestroy()
  } catch {
    // Only a plain TCP socket can be reset. Over TLS, the client misses the closing alert instead.
  }
  socket.destroy()
}

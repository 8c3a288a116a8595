/**
 * Node calls the callback of `response.end` only if the response has been sent. The HTTP server of `@effect/platform-node` waits for that
 * callback, so the fiber of a request whose client has gone would wait for ever, and would keep the request and its buffers.
 */
import type { ServerResponse } from "node:http"
import type { Socket } from "node:net"

/** One listener serves all responses of a connection. A pipelined response that still waits for the socket gets no event of its own. */
const callbacksBySocket = new WeakMap<Socket, Set<() => void>>()

const callbacksOf = (socket: Socket): Set<() => void> => {
  const known = callbacksBySocket.get(socket)
  if (known !== undefined) return known
  const callbacks = new Set<() => void>()
  callbacksBySocket.set(socket, callbacks)
  socket.once("close", () => {
    for (const callback of callbacks) callback()
  })
  return callbacks
}

/** Makes `response.end` also call back when the connection has closed. It still calls back only once. */
export const settleOnClose = (response: ServerResponse): void => {
  const { socket } = response.req
  const end = response.end.bind(response) as (...values: ReadonlyArray<unknown>) => ServerResponse
  response.end = (...values: ReadonlyArray<unknown>) => {
    const callback = values.at(-1)
    if (typeof callback !== "function") return end(...values)
    const callbacks = callbacksOf(socket)
    const settle = (): void => void (callbacks.delete(settle) && callback())
    callbacks.add(settle)
    if (socket.destroyed) queueMicrotask(settle)
    return end(...values.slice(0, -1), settle)
  }
}

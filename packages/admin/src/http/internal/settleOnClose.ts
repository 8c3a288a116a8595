/**
 * Node calls the callback of `response.end` only if the response has been sent. The HTTP server of `@effect/platform-node` waits for that
 * callback, so the fiber of a request whose client has gone would wait for ever, and would keep the request and its buffers.
 */
import type { ServerResponse } from "node:http"
import type { Socket } from "node:net"

/** One listener serves all responses of a connection. */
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

/** Until Node 24, a pipelined response that waits for the socket never closes. That event is what interrupts the fiber of its request. */
const closeWithConnection = (response: ServerResponse): void => {
  const callbacks = callbacksOf(response.req.socket)
  const close = (): void => void (response.destroyed || response.emit("close"))
  callbacks.add(close)
  response.once("socket", () => callbacks.delete(close))
}

/** When the connection has closed, the response closes too, and `response.end` calls back. It still calls back only once. */
export const settleOnClose = (response: ServerResponse): void => {
  const { socket } = response.req
  if (response.socket === null) closeWithConnection(response)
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

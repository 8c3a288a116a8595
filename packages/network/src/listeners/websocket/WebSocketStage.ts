/**
 * The gate of WebSocket: the HTTP request that asks for one.
 *
 * The sockets are accepted elsewhere and handed to an `http.Server` that listens nowhere. Any request but the right one is
 * answered with a status and the end of the connection.
 */
import { createServer, type IncomingMessage, STATUS_CODES, type Server } from "node:http"
import type { Socket } from "node:net"
import type { Duplex } from "node:stream"
import { judgeWebSocketRequest, type WebSocketRequest } from "./core/WebSocketRequest.js"
import type { WebSocketOptions } from "./WebSocketOptions.js"
import { type Arrival, arrivalOfSocket, type Stage } from "../AcceptGate.js"
import { webSocketClientAddress } from "../../sockets/Forwarding.js"

const requestHeaderBytesMax = 16 * 1024

/** Returns false if it has refused the request and ends the socket. */
export const answerUpgrade = (
  request: WebSocketRequest,
  socket: Duplex,
  head: Buffer,
  arrival: Arrival,
  options: WebSocketOptions
): boolean => {
  const verdict = judgeWebSocketRequest(request, options)
  if (verdict.kind === "refused") {
    const { detail, headers, status } = verdict
    const lines = [`HTTP/1.1 ${status} ${STATUS_CODES[status]}`, "Connection: close", "Content-Length: 0", ...headers]
    socket.end(`${lines.join("\r\n")}\r\n\r\n`)
    arrival.gate.refuseGently(arrival, "websocket-request", detail)
    return false
  }
  socket.write(verdict.answer)
  if (head.length > 0) socket.unshift(head)
  return true
}

export class WebSocketStage {
  private readonly server: Server
  /** For connections to come. */
  messageBytesMax: number

  constructor(
    private readonly options: WebSocketOptions,
    private readonly isProxy: (address: string) => boolean,
    private readonly next: (socket: Socket, arrival: Arrival, messageBytesMax: number, request: IncomingMessage) => void
  ) {
    this.messageBytesMax = options.messageBytesMax
    this.server = createServer({ maxHeaderSize: requestHeaderBytesMax, keepAliveTimeout: 1 })
    this.server.on("upgrade", (request, socket, head) => this.onUpgrade(request, socket, head))
    this.server.on("request", (request, response) => {
      response.writeHead(426, { Connection: "close", Upgrade: "websocket", "Content-Length": 0 }).end()
      const arrival = arrivalOfSocket(request.socket)
      arrival?.gate.refuseGently(arrival, "websocket-request", `${request.method} without upgrade`)
    })
    this.server.on("clientError", (error, socket) => {
      const arrival = arrivalOfSocket(socket)
      if (arrival === undefined || !arrival.arriving) socket.destroy()
      else arrival.gate.refuse(arrival, "websocket-request", error.message)
    })
  }

  readonly stage: Stage = (socket, arrival) => {
    arrival.gate.wait(arrival)
    this.server.emit("connection", socket)
    // The PROXY stage leaves it paused, with the beginning of the request put back.
    socket.resume()
  }

  private onUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const arrival = arrivalOfSocket(socket)
    if (arrival === undefined) {
      socket.destroy()
      return
    }
    if (!arrival.gate.move(arrival, webSocketClientAddress(arrival.remoteAddress, request.headers, this.isProxy))) return
    if (answerUpgrade(request, socket, head, arrival, this.options))
      this.next(socket as Socket, arrival, this.messageBytesMax, request)
  }
}

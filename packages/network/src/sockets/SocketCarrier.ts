/**
 * A TCP or TLS socket, or a QUIC stream, as carrier. Event listeners are shared functions that find their connection by a symbol on the socket.
 */
import type { Duplex } from "node:stream"
import type { CloseReason, PeerCertificate } from "../connections/Connection.js"
import type { CarriedConnection, Carrier, CarrierHome, PeerAddress } from "../connections/Carrier.js"
import { socketTurns } from "../pacing/ReadTurns.js"
import { noSlab, smallSlabBytes } from "../connections/SlabPool.js"
import { writeInPieces } from "./writeInPieces.js"

const connectionOf = Symbol("connection")

interface CarryingSocket extends Duplex {
  [connectionOf]: CarriedConnection
}

/** What an error of a socket means to a protocol. */
export const closeReasonOfError = (error: NodeJS.ErrnoException): CloseReason => {
  const code = error.code ?? ""
  if (code.startsWith("ERR_SSL") || code.startsWith("ERR_TLS") || code === "EPROTO") return "tls-error"
  if (code === "ERR_STREAM_PREMATURE_CLOSE") return "peer-closed"
  // ECONNRESET, EPIPE, ETIMEDOUT, EHOSTUNREACH and their like: the peer or the way to it is gone.
  return "peer-reset"
}

export const makeSentCallback = (connection: CarriedConnection, socket: Duplex) => (error?: Error | null) => {
  // Also called for writes that the system took at once; while the one that waits is still there, it is not about that one.
  if (!error && socket.writableLength === 0) connection.onSent()
}

export const socketCarrier: Carrier<CarriedConnection> = {
  send(connection, bytes) {
    const socket = connection.socket as Duplex
    // A write with a callback costs a task even if the system takes it at once, which TCP nearly always does with a small one.
    const isLikelyTaken = bytes.length <= smallSlabBytes && connection.transport === "tcp"
    if (isLikelyTaken) {
      socket.write(bytes)
      if (socket.writableLength === 0) return true
    }
    connection.sentCallback ??= makeSentCallback(connection, socket)
    // The links between nodes have no budget. They are few, and must stay fast.
    if (connection.transport === "tcp") socket.write(isLikelyTaken ? noSlab : bytes, connection.sentCallback)
    else writeInPieces(socket, isLikelyTaken ? noSlab : bytes, connection.sentCallback, connection.home.memoryBudget)
    socket.uncork()
    return socket.writableLength === 0
  },
  prepend(connection, header) {
    // TLS would copy the payload to join it with the header.
    if (header.length > smallSlabBytes || connection.transport !== "tcp") return false
    const socket = connection.socket as Duplex
    socket.cork()
    socket.write(Buffer.from(header))
    return true
  },
  end(connection) {
    ;(connection.socket as Duplex).end()
  },
  abort(connection) {
    ;(connection.socket as Duplex).destroy()
  },
  systemSocket: (connection) => connection.socket as Duplex,
  unreadBytes: (connection) => (connection.socket as Duplex).readableLength,
  pauseReading(connection) {
    ;(connection.socket as Duplex).pause()
  },
  resumeReading(connection) {
    ;(connection.socket as Duplex).resume()
  }
}

function onData(this: CarryingSocket, chunk: Buffer): void {
  const connection = this[connectionOf]
  if (!connection.home.hasTurn(connection)) {
    this.unshift(chunk)
    return
  }
  const beganMs = performance.now()
  connection.onReceived(chunk)
  socketTurns.handled(connection, performance.now() - beganMs)
}

function onEnd(this: CarryingSocket): void {
  this[connectionOf].onEnded()
}

function onError(this: CarryingSocket, error: NodeJS.ErrnoException): void {
  this[connectionOf].onFailed(closeReasonOfError(error))
}

function onClose(this: CarryingSocket): void {
  this[connectionOf].onClosed()
}

/** Gives the socket, of which nothing was read yet, to the protocol. It must allow half-open ends. */
export const carrySocket = <C extends CarriedConnection>(
  home: CarrierHome<C>,
  socket: Duplex,
  peer: PeerAddress,
  certificate: PeerCertificate | undefined
): C => {
  const connection = home.accept(socketCarrier, socket, peer, certificate)
  const carrying = socket as CarryingSocket
  carrying[connectionOf] = connection
  carrying.on("error", onError)
  carrying.on("close", onClose)
  carrying.on("end", onEnd)
  carrying.on("data", onData)
  // A gate before this one may have left it paused; the protocol may have paused it just now.
  if (connection.pauseBits === 0) carrying.resume()
  else carrying.pause()
  return connection
}

/**
 * A WebSocket as carrier: what it receives is one stream of bytes [MQTT-6.0.0-2], what it sends is one binary message per packet.
 *
 * Either side ends with a close frame, and the server ends the socket once it has seen the client's.
 */
import type { Socket } from "node:net"
import type { CloseReason, ConnectionHandler, PeerCertificate } from "../../connections/Connection.js"
import { type FrameFault, type FrameHandler, opcodes, WebSocketReader } from "./core/WebSocketReader.js"
import { controlFrame, WebSocketWriter } from "./core/WebSocketWriter.js"
import type { CarriedConnection, Carrier, CarrierHome, PeerAddress } from "../../connections/Carrier.js"
import { closeReasonOfError, makeSentCallback } from "../../sockets/SocketCarrier.js"
import { writeInPieces } from "../../sockets/writeInPieces.js"

export interface WebSocketConnection extends CarriedConnection {
  readonly handler?: Pick<ConnectionHandler, "packetSizeAt">
  /** Each buffer that the connection sends consists of whole frames already. */
  readonly isOutputFramed?: boolean
  handleWaitingInput?(): void
  close(reason: CloseReason): void
  reasonGiven(): CloseReason
}

const linkOf = Symbol("link")

interface CarryingSocket extends Socket {
  [linkOf]: WebSocketLink
}

/** A client that reads nothing of what it is sent is not answered its pings. */
const pongBytesMax = 64 * 1024

/** Status codes of RFC 6455, section 7.4.1. */
const closeCode = (reason: CloseReason): number => {
  switch (reason) {
    case "drain":
      return 1001
    case "protocol-error":
      return 1002
    case "frame-too-large":
      return 1009
    case "connect-timeout":
    case "output-overflow":
      return 1008
    default:
      return 1000
  }
}

const codePayload = (code: number): Buffer => Buffer.of(code >> 8, code & 255)

class WebSocketLink implements FrameHandler {
  connection!: WebSocketConnection
  readonly reader: WebSocketReader
  readonly writer = new WebSocketWriter((written, at) => this.connection.handler?.packetSizeAt?.(written, at) ?? 0)
  /** What our close frame says, where that is not the reason of the end. */
  private closing: Buffer | undefined = undefined
  private hasSaidClose = false
  /** Nothing more is to come from the client. */
  private isOver = false

  constructor(
    readonly socket: Socket,
    messageBytesMax: number
  ) {
    this.reader = new WebSocketReader(this, messageBytesMax)
  }

  onBytes(bytes: Buffer): void {
    this.connection.onReceived(bytes)
  }

  onControl(opcode: number, payload: Buffer): void {
    if (opcode === opcodes.ping) {
      if (!this.hasSaidClose && this.socket.writableLength < pongBytesMax) this.write([controlFrame(opcodes.pong, payload)])
    } else if (opcode === opcodes.close) {
      this.closing ??= payload.subarray(0, 2)
      this.over()
    }
  }

  onFault(fault: FrameFault): void {
    // A text frame is answered with "unsupported data" [MQTT-6.0.0-1].
    if (fault === "text") this.closing = codePayload(1003)
    this.isOver = true
    this.connection.handleWaitingInput?.()
    this.connection.close(fault === "text" ? "protocol-error" : fault)
  }

  /** The client has ended, by a frame or without one. */
  over(): void {
    this.isOver = true
    if (this.hasSaidClose) this.socket.end()
    else this.connection.onEnded()
  }

  /** Everything that was to be sent is. */
  end(): void {
    this.hasSaidClose = true
    this.write([controlFrame(opcodes.close, this.closing ?? codePayload(closeCode(this.connection.reasonGiven())))])
    if (this.isOver) this.socket.end()
  }

  write(frames: ReadonlyArray<Buffer>): void {
    const { connection, socket } = this
    connection.sentCallback ??= makeSentCallback(connection, socket)
    if (frames.length > 1) socket.cork()
    for (const frame of frames) writeInPieces(socket, frame, connection.sentCallback, connection.home.memoryBudget)
    if (frames.length > 1) socket.uncork()
  }
}

const linkOn = (connection: WebSocketConnection): WebSocketLink => {
  const link = connection.socket as WebSocketLink
  // The protocol may write while it accepts.
  link.connection = connection
  return link
}

const webSocketCarrier: Carrier<WebSocketConnection> = {
  send(connection, bytes) {
    const link = linkOn(connection)
    link.write(connection.isOutputFramed === true ? [bytes] : link.writer.frames(bytes))
    return link.socket.writableLength === 0
  },
  end(connection) {
    linkOn(connection).end()
  },
  abort(connection) {
    linkOn(connection).socket.destroy()
  },
  systemSocket: (connection) => linkOn(connection).socket,
  unreadBytes: (connection) => linkOn(connection).socket.readableLength,
  pauseReading(connection) {
    linkOn(connection).socket.pause()
  },
  resumeReading(connection) {
    linkOn(connection).socket.resume()
  }
}

function onData(this: CarryingSocket, chunk: Buffer): void {
  const { connection, reader } = this[linkOf]
  if (connection.home.hasTurn(connection)) reader.push(chunk)
  else this.unshift(chunk)
}

function onEnd(this: CarryingSocket): void {
  this[linkOf].over()
}

function onError(this: CarryingSocket, error: NodeJS.ErrnoException): void {
  this[linkOf].connection.onFailed(closeReasonOfError(error))
}

function onClose(this: CarryingSocket): void {
  this[linkOf].connection.onClosed()
}

/** Gives the socket, whose request has been answered, to the protocol. */
export const carryWebSocket = <C extends WebSocketConnection>(
  home: CarrierHome<C>,
  socket: Socket,
  messageBytesMax: number,
  peer: PeerAddress,
  certificate: PeerCertificate | undefined
): C => {
  const link = new WebSocketLink(socket, messageBytesMax)
  const connection = home.accept(webSocketCarrier, link, peer, certificate)
  link.connection = connection
  const carrying = socket as CarryingSocket
  carrying[linkOf] = link
  carrying.on("error", onError)
  carrying.on("close", onClose)
  carrying.on("end", onEnd)
  carrying.on("data", onData)
  if (connection.pauseBits === 0) carrying.resume()
  else carrying.pause()
  return connection
}

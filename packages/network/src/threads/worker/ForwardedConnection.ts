/**
 * Takes the place of `StreamConnection` above a carrier in a socket thread. It forwards the carrier's events to the main thread, and carries
 * out the calls that the main thread's connection has made.
 */
import type { Socket } from "node:net"
import { type Budget, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import type { Carrier } from "../../connections/Carrier.js"
import type { CloseReason, TransportKind } from "../../connections/Connection.js"
import type { WebSocketConnection } from "../../listeners/websocket/WebSocketCarrier.js"
import { releaseHandle, resetHandle } from "../../sockets/HandleCarrier.js"
import type { Channel } from "../Channel.js"
import { ChunkQueue } from "../ChunkQueue.js"
import { type Command, confirmedBytesMin, type Report, type ToMain, type ToThread, windowBytesOf } from "../ThreadMessages.js"

export interface ForwardingHome {
  readonly channel: Channel<ToMain, ToThread>
  readonly connections: Map<number, ForwardedConnection>
  readonly memoryBudget: Budget
  hasTurn(): boolean
}

/** The reason to pause a connection whose input the main thread has not confirmed. */
const windowIsFull = 1

export class ForwardedConnection implements WebSocketConnection {
  socket: unknown = undefined
  /** Only the main thread keeps the address. */
  readonly remoteAddress = ""
  readonly isOutputFramed = true
  pauseBits = 0
  sentCallback: ((error?: Error | null) => void) | undefined = undefined
  /** It is undefined during the handshakes, and again once the connection has left this thread. */
  private carrier: Carrier<ForwardedConnection> | undefined = undefined
  /** The accepted socket below TLS or WebSocket. */
  private rawSocket: Socket | undefined = undefined
  private unconfirmedBytes = 0
  /** The size of the write that the carrier holds. */
  private sendingBytes = 0
  private writtenBytes = 0
  private unsent: ChunkQueue | undefined = undefined
  /** The command that waits until all output has been written. */
  private lastCommand: "end" | "recall" | undefined = undefined
  private endReason: CloseReason | undefined = undefined
  private failure: CloseReason | undefined = undefined

  constructor(
    private readonly id: number,
    readonly home: ForwardingHome,
    readonly transport: TransportKind
  ) {
    home.connections.set(id, this)
  }

  awaitHandshake(socket: Socket): void {
    this.rawSocket = socket
    socket.on("close", () => this.carrier === undefined && this.onClosed())
  }

  changeCarrier(carrier: Carrier<ForwardedConnection>, socket: unknown): void {
    this.carrier = carrier
    this.socket = socket
  }

  report(report: Report): void {
    this.home.channel.sendEvent(this.id, report)
  }

  write(bytes: Buffer): void {
    if (this.sendingBytes > 0) (this.unsent ??= new ChunkQueue()).push(bytes)
    else if (this.carrier?.send(this, bytes) === false) this.sendingBytes = bytes.length
    else this.noteWritten(bytes.length)
  }

  onConfirmed(bytes: number): void {
    this.unconfirmedBytes -= bytes
    if (!this.isWindowFull()) this.resume(windowIsFull)
  }

  onCommand(command: Command): void {
    if (command.kind === "abort") return this.abort()
    // The turn that is under way may be past reading.
    if (command.kind === "fetch") return void setImmediate(() => setImmediate(() => this.report({ kind: "fetched" })))
    if (command.kind === "end") this.endReason = command.reason
    this.lastCommand = command.kind
    this.runLastCommand()
  }

  pause(reason: number): void {
    if (this.pauseBits === 0) this.carrier?.pauseReading(this)
    this.pauseBits |= reason
  }

  resume(reason: number): void {
    if (this.pauseBits === 0) return
    this.pauseBits &= ~reason
    if (this.pauseBits === 0) this.carrier?.resumeReading(this)
  }

  onReceived(chunk: Buffer): void {
    if (chunk.length === 0) return
    this.home.channel.sendData(this.id, chunk)
    this.unconfirmedBytes += chunk.length
    if (this.isWindowFull()) this.pause(windowIsFull)
  }

  onSent(): void {
    const { sendingBytes, unsent } = this
    if (sendingBytes === 0) return
    this.sendingBytes = 0
    this.unsent = undefined
    this.noteWritten(sendingBytes)
    if (unsent !== undefined) this.write(unsent.joined())
    this.runLastCommand()
  }

  onEnded(): void {
    this.report({ kind: "ended" })
  }

  close(reason: CloseReason): void {
    this.report({ kind: "ended", reason })
  }

  reasonGiven(): CloseReason {
    return this.endReason ?? "closed-by-broker"
  }

  onFailed(reason: CloseReason): void {
    this.failure ??= reason
  }

  onClosed(): void {
    if (this.leave()) this.report({ kind: "closed", failure: this.failure })
  }

  private isWindowFull(): boolean {
    return this.unconfirmedBytes >= windowBytesOf(this.home.memoryBudget.of.threadWindow)
  }

  private noteWritten(bytes: number): void {
    this.writtenBytes += bytes
    if (this.writtenBytes < confirmedBytesMin) return
    this.home.channel.confirm(this.id, this.writtenBytes)
    this.writtenBytes = 0
  }

  private runLastCommand(): void {
    const { lastCommand } = this
    if (lastCommand === undefined || this.sendingBytes > 0) return
    this.lastCommand = undefined
    if (lastCommand === "end") this.carrier?.end(this)
    else this.giveBack()
  }

  private giveBack(): void {
    const { home, id } = this
    if (releaseHandle(this, (handle, { held }) => home.channel.transfer({ kind: "returned", id, handle, held }))) this.leave()
    else this.report({ kind: "kept" })
  }

  /** While memory is short, the system must not keep the output that a client has not read. */
  private abort(): void {
    const { carrier, rawSocket } = this
    const discards = this.sendingBytes > 0 && this.home.memoryBudget.measured.stage !== memoryStage.normal
    this.lastCommand = this.unsent = undefined
    if (carrier === undefined) rawSocket?.destroy()
    else if (!discards) carrier.abort(this)
    else if (rawSocket === undefined) resetHandle(this)
    else if (!rawSocket.destroyed) rawSocket.once("close", () => this.onClosed()).resetAndDestroy()
  }

  /** Returns false if the connection has already left. */
  private leave(): boolean {
    this.carrier = this.unsent = this.lastCommand = undefined
    return this.home.connections.get(this.id) === this && this.home.connections.delete(this.id)
  }
}

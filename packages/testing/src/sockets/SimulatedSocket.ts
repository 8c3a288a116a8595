/**
 * Turns a `net.Socket` of an application's process into one end of a simulated TCP connection.
 *
 * The socket never gets a handle of the operating system. Its stream methods are replaced, and everything else is Node's own code.
 */
import { AsyncResource } from "node:async_hooks"
import type { Socket } from "node:net"
import type { SimulatedNetwork } from "../network/SimulatedNetwork.js"
import type { VirtualProcess } from "../world/VirtualProcess.js"
import type { VirtualWorld } from "../world/VirtualWorld.js"
import { type Segment, SimulatedWire } from "../network/SimulatedWire.js"
import type { Described, Direction } from "./Described.js"
import { describeTraffic, type ProtocolName } from "./describeTraffic.js"

export interface SocketOwner {
  readonly name: string
  readonly world: VirtualWorld
  readonly network: SimulatedNetwork
  readonly process: VirtualProcess
  /** Its open connections. */
  readonly sockets: Set<SimulatedSocket>
  /** Set when a broker first answers. */
  hasReachedCluster: boolean
  observe(direction: Direction, peerName: string, frame: Described): void
}

/** The other end of a connection. */
export interface Peer {
  /** For the trace. */
  readonly name: string
  readonly host: string
  /** The port on which the connection was accepted. */
  readonly port: number
  readonly protocol: ProtocolName
}

/** A port of a node, of the database or of another process. */
export interface Destination extends Peer {
  readonly process: VirtualProcess
  /** Otherwise its connections are reset when its process dies. */
  readonly closesItsSockets?: boolean
  /** Runs in the destination's process. Returns the receiver of the client's segments, or undefined if nothing listens. */
  accept(client: SocketOwner, toClient: SimulatedWire): ((segment: Segment) => void) | undefined
}

/** One start of a process. */
interface Opener {
  readonly name: string
  readonly process: VirtualProcess
  readonly incarnation: number
}

const openersBySocket = new WeakMap<Socket, Opener>()

/** The first segment in each direction. */
const handshake = { frame: Buffer.alloc(0) }
export const finished = { end: "FIN" }
const clientPort = 49_152

/** Node holds an HTTP parser until its socket closes, which that of a killed process never does. It would keep the whole run in memory. */
const closeHttpParser = (socket: Socket & { parser?: { remove?(): void; close(): void } | null }): void => {
  socket.parser?.remove?.()
  socket.parser?.close()
  socket.parser = null
}

export class SimulatedSocket {
  /** Whether it keeps its process running. */
  isReferenced = true
  private readonly describe
  /** As in Node, the events of a socket see the `AsyncLocalStorage` of the code that connected it. */
  private readonly scope = new AsyncResource("SimulatedSocket")
  private onClose = () => {}
  private hasEnded = false
  private isClosed = false

  constructor(
    private readonly owner: SocketOwner,
    private readonly socket: Socket,
    private readonly peer: Peer,
    private readonly toPeer: SimulatedWire,
    private readonly side: "connecting" | "accepted"
  ) {
    this.describe = describeTraffic(peer.protocol)
    this.takeOver()
    owner.sockets.add(this)
    openersBySocket.set(socket, { name: owner.name, process: owner.process, incarnation: owner.process.incarnation })
    if (peer.protocol === "service" || peer.protocol === "registry") owner.world.finalizers.push(() => closeHttpParser(socket))
  }

  static openerOf(socket: Socket): Opener | undefined {
    return openersBySocket.get(socket)
  }

  static connect(owner: SocketOwner, socket: Socket, destination: Destination): void {
    const { network, process, world } = owner
    const wire = (from: VirtualProcess, to: VirtualProcess, arrived: (segment: Segment) => void) => {
      const { incarnation } = to
      return new SimulatedWire({ world, network, from, to, arrived, isKnown: () => to.incarnation === incarnation })
    }
    let receiver: ((segment: Segment) => void) | undefined
    const toClient = wire(destination.process, process, (segment) => end.receive(segment))
    const toServer = wire(process, destination.process, (segment) => {
      if (segment !== handshake) return receiver?.(segment)
      receiver = destination.accept(owner, toClient)
      toClient.send(receiver === undefined ? { end: "ECONNREFUSED" } : handshake)
    })
    const end = new SimulatedSocket(owner, socket, destination, toServer, "connecting")
    toServer.send(handshake)
    const forget = destination.process.whenGone(() => {
      if (receiver === undefined) toClient.send({ end: "ECONNREFUSED" })
      else if (destination.closesItsSockets !== true) toClient.send({ end: "ECONNRESET" })
    })
    end.onClose = () => {
      forget()
      toClient.drop()
    }
  }

  /** The system closes the connection. Bytes that were sent still arrive, and nothing more is received. */
  close(): void {
    this.isClosed = true
    this.owner.sockets.delete(this)
    this.onClose()
    this.end()
  }

  /** Something on the way breaks the connection after it has passed on what this end sent. */
  reset(): void {
    this.close()
    this.owner.process.post(() => this.scope.runInAsyncScope(() => this.fail("ECONNRESET")))
  }

  /** Runs in the owner's process. */
  receive(segment: Segment): void {
    if (!this.isClosed) this.scope.runInAsyncScope(() => this.take(segment))
  }

  private end(): void {
    if (!this.hasEnded) this.toPeer.send(finished)
    this.hasEnded = true
  }

  private takeOver(): void {
    const { peer, socket } = this
    const { _destroy } = Object.getPrototypeOf(socket) as Socket
    const connecting = this.side === "connecting"
    // A socket may connect again after it was closed.
    if (socket.destroyed) Reflect.get(socket, "_undestroy").call(socket)
    const send = (chunks: ReadonlyArray<{ chunk: Buffer | string; encoding: BufferEncoding }>, done: () => void) => {
      const parts = chunks.map(({ chunk, encoding }) => (typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk))
      this.send(Buffer.concat(parts))
      done()
    }
    const setReferenced = (isReferenced: boolean) => () => {
      this.isReferenced = isReferenced
      return socket
    }
    Object.assign(socket, {
      connecting,
      _read: () => {},
      _write: (chunk: Buffer | string, encoding: BufferEncoding, done: () => void) => send([{ chunk, encoding }], done),
      _writev: send,
      _final: (done: () => void) => {
        this.end()
        done()
      },
      _destroy: (error: Error | null, done: (error?: Error | null) => void) => {
        // A process that has crashed cannot close its sockets: the supervisor decides when they end.
        if (this.owner.process.alive) this.close()
        _destroy.call(socket, error, done)
      },
      address: () => ({ address: socket.localAddress, family: socket.localFamily, port: socket.localPort }),
      ref: setReferenced(true),
      unref: setReferenced(false),
      resetAndDestroy: () => socket.destroy()
    })
    const local = { localAddress: "127.0.0.1", localFamily: "IPv4", localPort: connecting ? clientPort : peer.port }
    const remote = { remoteAddress: peer.host, remoteFamily: "IPv4", remotePort: connecting ? peer.port : clientPort }
    for (const [name, value] of Object.entries({ ...local, ...remote }))
      Object.defineProperty(socket, name, { configurable: true, value })
    Object.defineProperty(socket, "pending", { configurable: true, get: () => socket.connecting })
  }

  private send(bytes: Buffer): void {
    if (this.hasEnded || bytes.length === 0) return
    this.toPeer.send({ frame: bytes })
    this.observe("sent", bytes)
  }

  private observe(direction: Direction, bytes: Buffer): void {
    // Restarts the idle time of `socket.setTimeout`.
    Reflect.get(this.socket, "_unrefTimer").call(this.socket)
    for (const frame of this.describe(direction, bytes)) this.owner.observe(direction, this.peer.name, frame)
  }

  private fail(code: string): void {
    const { peer, socket } = this
    if (socket.destroyed) return
    const syscall = socket.connecting ? "connect" : "read"
    const error = Object.assign(new Error(`${syscall} ${code} ${peer.host}:${peer.port}`), { code, syscall })
    this.owner.observe("received", peer.name, { text: code, isMessage: false })
    socket.destroy(error)
  }

  private take(segment: Segment): void {
    const { owner, peer, socket } = this
    if (segment === handshake) {
      Object.assign(socket, { connecting: false })
      socket.emit("connect")
      socket.emit("ready")
    } else if ("frame" in segment) {
      if (peer.protocol !== "service" && peer.protocol !== "postgres") owner.hasReachedCluster = true
      this.observe("received", segment.frame as Buffer)
      socket.push(segment.frame)
    } else if (segment === finished) {
      if (!socket.allowHalfOpen || this.hasEnded) this.close()
      owner.observe("received", peer.name, { text: "the connection is closed", isMessage: false })
      socket.push(null)
      socket.read(0)
    } else this.fail(segment.end)
  }
}

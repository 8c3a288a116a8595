/**
 * Makes a `net.Server` of an application's process listen on the simulated network.
 *
 * The server gets a stand-in for the handle of the operating system. `address`, `close` and the events are Node's own code.
 */
import { AsyncResource } from "node:async_hooks"
import net from "node:net"
import process from "node:process"
import { type Destination, SimulatedSocket, type SocketOwner } from "./SimulatedSocket.js"

export interface ServerOwner extends SocketOwner {
  readonly serversByPort: Map<number, SimulatedServer>
}

interface NodeServer extends net.Server {
  _handle: object | null
  _connections: number
  readonly allowHalfOpen: boolean
  readonly _unref: boolean
}

const firstEphemeralPort = 32_768

export class SimulatedServer {
  private readonly scope = new AsyncResource("SimulatedServer")

  private constructor(
    private readonly owner: ServerOwner,
    private readonly server: NodeServer,
    private readonly port: number
  ) {}

  /** Port 0 stands for any free port. */
  static listen(owner: ServerOwner, server: net.Server, wantedPort: number, address: string): void {
    const { serversByPort } = owner
    let port = wantedPort || firstEphemeralPort + 100 * owner.process.index
    while (wantedPort === 0 && serversByPort.has(port)) port++
    if (serversByPort.has(port)) {
      const error = new Error(`listen EADDRINUSE: address already in use ${address}:${port}`)
      return process.nextTick(() => server.emit("error", Object.assign(error, { code: "EADDRINUSE", syscall: "listen", port })))
    }
    const handle = {
      close: () => serversByPort.delete(port),
      getsockname: (out: object) => void Object.assign(out, { address, family: net.isIPv6(address) ? "IPv6" : "IPv4", port }),
      ref: () => {},
      unref: () => {}
    }
    Object.assign(server, { _handle: handle, _connections: 0 })
    serversByPort.set(port, new SimulatedServer(owner, server as NodeServer, port))
    process.nextTick(() => server.listening && server.emit("listening"))
  }

  /** The port of a process, whichever server listens on it when a connection arrives. */
  static destination(owner: ServerOwner, port: number): Destination {
    return {
      name: owner.name,
      host: owner.name,
      port,
      protocol: "service",
      process: owner.process,
      closesItsSockets: true,
      accept: (client, toClient) => owner.serversByPort.get(port)?.accept(client, toClient)
    }
  }

  /** Whether it keeps its process running. */
  get isReferenced(): boolean {
    return !this.server._unref
  }

  private readonly accept: Destination["accept"] = (client, toClient) => {
    const { owner, port, scope, server } = this
    const socket = new net.Socket({ allowHalfOpen: server.allowHalfOpen })
    const peer = { name: client.name, host: "127.0.0.1", port, protocol: "service" } as const
    const end = new SimulatedSocket(owner, socket, peer, toClient, "accepted")
    server._connections++
    Object.assign(socket, { server, _server: server })
    // The client must receive the handshake before anything that the listeners write.
    process.nextTick(() => scope.runInAsyncScope(() => server.emit("connection", socket)))
    return (segment) => end.receive(segment)
  }
}

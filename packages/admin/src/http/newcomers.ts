/**
 * Limits the HTTP connections that have not completed the headers of a first request, including those that are in a TLS handshake.
 * The port with the most of them loses its oldest, so a flood on one port does not displace a probe on another.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import type { Socket } from "node:net"
import type { Server as TlsServer } from "node:tls"
import { handshakeBytesMax } from "@effectmq/network/listeners/tls/HandshakeLine"

/** A client can fill the system's buffer of its connection before the process has read a byte. */
export const systemBufferBytes = 128 * 1024
const newcomersMin = 64

interface Newcomer {
  /** The memory that its client can make it take. */
  readonly bytes: number
  evict(): void
}

export class Newcomers {
  /** The newcomers of each port that has any, oldest first. */
  private readonly newcomersByPort = new Map<object, Set<Newcomer>>()
  private count = 0

  constructor(private readonly allowance: Allowance) {}

  /** Returns a function that ends the newcomer's entry, and that is safe to call twice. Only older newcomers are evicted within this call. */
  add(port: object, newcomer: Newcomer): () => void {
    const { allowance, newcomersByPort } = this
    while (this.count >= newcomersMin && newcomer.bytes > allowance.freeBytes) {
      const [fullest, [oldest]] = [...newcomersByPort].reduce((most, one) => (one[1].size > most[1].size ? one : most))
      this.remove(fullest, oldest)
      oldest.evict()
    }
    newcomersByPort.set(port, (newcomersByPort.get(port) ?? new Set<Newcomer>()).add(newcomer))
    this.count++
    allowance.take(newcomer.bytes)
    return () => this.remove(port, newcomer)
  }

  private remove(port: object, newcomer: Newcomer): void {
    const newcomers = this.newcomersByPort.get(port)
    if (newcomers?.delete(newcomer) !== true) return
    this.count--
    this.allowance.release(newcomer.bytes)
    if (newcomers.size === 0) this.newcomersByPort.delete(port)
  }
}

const addressesOf = ({ localAddress, remoteAddress, remotePort }: Socket): string =>
  `${localAddress} ${remoteAddress} ${remotePort}`

/** Node does not tell which TCP socket carries a TLS socket, so they are matched by their addresses. */
export const countHandshakes = (newcomers: Newcomers, server: TlsServer, onEvicted: () => void): void => {
  const removalsByAddresses = new Map<string, () => void>()
  server.on("connection", (socket: Socket) => {
    const addresses = addressesOf(socket)
    const evict = (): void => {
      socket.destroy()
      onEvicted()
    }
    const removeNewcomer = newcomers.add(server, { bytes: handshakeBytesMax, evict })
    removalsByAddresses.set(addresses, removeNewcomer)
    socket.once("close", () => {
      removeNewcomer()
      if (removalsByAddresses.get(addresses) === removeNewcomer) removalsByAddresses.delete(addresses)
    })
  })
  server.prependListener("secureConnection", (socket) => removalsByAddresses.get(addressesOf(socket))?.())
}

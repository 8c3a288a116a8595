/**
 * Limits the HTTP connections that have not completed the headers of a first request, including those that are in a TLS handshake.
 * The port with the most of them loses its oldest, so a flood on one port does not displace a probe on another.
 */
import type { Socket } from "node:net"
import type { Server as TlsServer } from "node:tls"
import { handshakeBytesMax } from "@effectmq/network/listeners/tls/HandshakeLine"
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"

/** A client can fill the system's buffer of its connection before the process has read a byte. */
export const systemBufferBytes = 128 * 1024
const newcomersMin = 64

interface Newcomer {
  /** The memory that its client can make it take. */
  readonly bytes: number
  evict(): void
}

/** The newcomers of each port that has any, oldest first. */
const newcomersByPort = new Map<object, Set<Newcomer>>()
let count = 0
let totalBytes = 0

const remove = (port: object, newcomer: Newcomer): void => {
  const newcomers = newcomersByPort.get(port)
  if (newcomers?.delete(newcomer) !== true) return
  count--
  totalBytes -= newcomer.bytes
  if (newcomers.size === 0) newcomersByPort.delete(port)
}

/** Returns a function that ends the newcomer's entry, and that is safe to call twice. Only older newcomers are evicted within this call. */
export const addNewcomer = (port: object, newcomer: Newcomer): (() => void) => {
  while (count >= newcomersMin && totalBytes + newcomer.bytes > processMemory.spareBytes) {
    const [fullest, [oldest]] = [...newcomersByPort].reduce((most, one) => (one[1].size > most[1].size ? one : most))
    remove(fullest, oldest)
    oldest.evict()
  }
  newcomersByPort.set(port, (newcomersByPort.get(port) ?? new Set<Newcomer>()).add(newcomer))
  count++
  totalBytes += newcomer.bytes
  return () => remove(port, newcomer)
}

const addressesOf = ({ localAddress, remoteAddress, remotePort }: Socket): string =>
  `${localAddress} ${remoteAddress} ${remotePort}`

/** Node does not tell which TCP socket carries a TLS socket, so they are matched by their addresses. */
export const countHandshakes = (server: TlsServer, onEvicted: () => void): void => {
  const removalsByAddresses = new Map<string, () => void>()
  server.on("connection", (socket: Socket) => {
    if (processMemory.isAmple) return
    const addresses = addressesOf(socket)
    const evict = (): void => {
      socket.destroy()
      onEvicted()
    }
    const removeNewcomer = addNewcomer(server, { bytes: handshakeBytesMax, evict })
    removalsByAddresses.set(addresses, removeNewcomer)
    socket.once("close", () => {
      removeNewcomer()
      if (removalsByAddresses.get(addresses) === removeNewcomer) removalsByAddresses.delete(addresses)
    })
  })
  server.prependListener("secureConnection", (socket) => removalsByAddresses.get(addressesOf(socket))?.())
}

/**
 * Limits the HTTP connections that have not completed the headers of a first request, including those that are in a TLS handshake.
 * The port with the most of them loses its oldest, so a flood on one port does not displace a probe on another.
 */
import type { Socket } from "node:net"
import type { Server as TlsServer } from "node:tls"
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"

/** A client can fill the system's buffer of its connection before the process has read a byte. A TLS hello can be as large. */
export const systemBufferBytes = 128 * 1024
const newcomersMin = 64

/** For each port that has newcomers, the functions that close them, oldest first. */
const evictionsByPort = new Map<object, Set<() => void>>()
let count = 0

const remove = (port: object, evict: () => void): void => {
  const evictions = evictionsByPort.get(port)
  if (evictions?.delete(evict) !== true) return
  count--
  if (evictions.size === 0) evictionsByPort.delete(port)
}

/** Returns a function that ends the newcomer's entry, and that is safe to call twice. `evict` is never called from within this call. */
export const addNewcomer = (port: object, evict: () => void): (() => void) => {
  while (count + 1 > Math.max(newcomersMin, processMemory.spareBytes / systemBufferBytes)) {
    const [fullest, [evictOldest]] = [...evictionsByPort].reduce((most, one) => (one[1].size > most[1].size ? one : most))
    remove(fullest, evictOldest)
    evictOldest()
  }
  evictionsByPort.set(port, (evictionsByPort.get(port) ?? new Set<() => void>()).add(evict))
  count++
  return () => remove(port, evict)
}

const addressesOf = ({ localAddress, remoteAddress, remotePort }: Socket): string =>
  `${localAddress} ${remoteAddress} ${remotePort}`

/** Node does not tell which TCP socket carries a TLS socket, so they are matched by their addresses. */
export const countHandshakes = (server: TlsServer, onEvicted: () => void): void => {
  const removalsByAddresses = new Map<string, () => void>()
  server.on("connection", (socket: Socket) => {
    if (processMemory.isAmple) return
    const addresses = addressesOf(socket)
    const removeNewcomer = addNewcomer(server, () => {
      socket.destroy()
      onEvicted()
    })
    removalsByAddresses.set(addresses, removeNewcomer)
    socket.once("close", () => {
      removeNewcomer()
      if (removalsByAddresses.get(addresses) === removeNewcomer) removalsByAddresses.delete(addresses)
    })
  })
  server.prependListener("secureConnection", (socket) => removalsByAddresses.get(addressesOf(socket))?.())
}

/**
 * The gate where a proxy says for whom it speaks: reads the PROXY header, puts back what follows it.
 */
import { Buffer } from "node:buffer"
import { BlockList, isIP, isIPv6, type Socket } from "node:net"
import { clientAddress } from "../../sockets/ClientAddress.js"
import { parseProxyHeader } from "./core/ProxyHeader.js"
import type { ProxyProtocolOptions } from "./ProxyProtocolOptions.js"
import type { Arrival, Stage } from "../AcceptGate.js"

/** @throws Error that names the entry which is no address or network */
export const makeTrustedAddresses = (entries: ReadonlyArray<string>): BlockList => {
  const trusted = new BlockList()
  for (const entry of entries) {
    const [address = "", prefix, ...more] = entry.split("/")
    const family = isIP(address) === 6 ? "ipv6" : "ipv4"
    const bits = prefix === undefined ? undefined : /^[0-9]{1,3}$/.test(prefix) ? Number(prefix) : -1
    const bitsMax = family === "ipv6" ? 128 : 32
    if (isIP(address) === 0 || more.length > 0 || (bits !== undefined && (bits < 0 || bits > bitsMax)))
      throw new Error(`proxyProtocol.trustedAddresses: "${entry}" is neither an address nor a network`)
    if (bits === undefined) trusted.addAddress(address, family)
    else trusted.addSubnet(address, bits, family)
  }
  return trusted
}

/** Returns a test for the addresses of trusted proxies. */
export const isProxyAmong = (entries: ReadonlyArray<string> = []): ((address: string) => boolean) => {
  if (entries.length === 0) return () => false
  const trusted = makeTrustedAddresses(entries)
  return (address) => isIP(address) !== 0 && trusted.check(address, isIPv6(address) ? "ipv6" : "ipv4")
}

/** Leaves the socket paused, with what came behind the header put back, when it calls `next`. */
export const makeProxyStage = (options: ProxyProtocolOptions, next: Stage): Stage => {
  if (options.mode === "off") return next
  if (options.trustedAddresses.length === 0)
    throw new Error("proxyProtocol.trustedAddresses is empty, so no client could connect")
  const isTrusted = isProxyAmong(options.trustedAddresses)
  const required = options.mode === "required"

  const readHeader = (socket: Socket, arrival: Arrival): void => {
    let received: Buffer = Buffer.alloc(0)
    const stop = (): void => {
      socket.off("data", onData)
      socket.off("end", onEnd)
    }
    const onEnd = (): void => {
      stop()
      arrival.gate.refuse(arrival, "proxy-header", "ended before the header")
    }
    const onData = (chunk: Buffer): void => {
      received = received.length === 0 ? chunk : Buffer.concat([received, chunk])
      const header = parseProxyHeader(received)
      if (header.kind === "incomplete") return
      stop()
      if (header.kind === "malformed") {
        arrival.gate.refuse(arrival, "proxy-header", header.detail)
        return
      }
      // A proxy that adds none would let its clients say for whom it speaks: "the receiver MUST NOT try to guess" (PROXY protocol, 2).
      if (header.kind === "absent") {
        arrival.gate.refuse(arrival, "proxy-header", "no header")
        return
      }
      if (header.source !== undefined) {
        arrival.remoteAddress = clientAddress(header.source.address)
        arrival.remotePort = header.source.port
      }
      if (options.namesCertificates === true && header.commonName !== undefined)
        arrival.certificate = { commonName: header.commonName, subject: "", fingerprint256: "" }
      socket.pause()
      const rest = received.subarray(header.length)
      if (rest.length > 0) socket.unshift(rest)
      next(socket, arrival)
    }
    socket.on("data", onData)
    socket.on("end", onEnd)
  }

  return (socket, arrival) => {
    if (isTrusted(arrival.remoteAddress)) {
      arrival.gate.wait(arrival)
      readHeader(socket, arrival)
    } else if (required) arrival.gate.refuse(arrival, "proxy-untrusted")
    else next(socket, arrival)
  }
}

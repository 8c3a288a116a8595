/**
 * The client behind an HTTP request. A reverse proxy or a browser on this machine connects from a loopback address, but acts for somebody else.
 */
import { isIP } from "node:net"
import { clientAddress } from "./ClientAddress.js"
import { isLoopback } from "./Loopback.js"

type Headers = Readonly<Record<string, string | ReadonlyArray<string> | undefined>>

/** The address of a client that is not on this machine, and whose real address is not known. */
export const unknownAddress = "0.0.0.0"

const forwardingHeader = /^(forwarded|via|x-(original-)?forwarded(-.*)?|(x-real|x-client|true-client|cf-connecting)-ip)$/

export const isForwardingHeader = (name: string): boolean => forwardingHeader.test(name)

export const isForwarded = (headers: Headers): boolean => Object.keys(headers).some(isForwardingHeader)

const listOf = (header: Headers[string]): ReadonlyArray<string> =>
  header === undefined ? [] : Array.from(String(header).split(","), (entry) => entry.trim())

/** One parameter of each element of the header `Forwarded` [RFC 7239, 4]. */
const forwardedValuesOf = (headers: Headers, name: "for" | "proto"): ReadonlyArray<string> =>
  listOf(headers["forwarded"]).map((element) => new RegExp(`(?:^|;) *${name}="?([^;"]*)`, "i").exec(element)?.[1] ?? "")

/** Whether the proxy says that its client has used TLS. */
export const isForwardedFromTls = (headers: Headers): boolean => {
  const first = listOf(headers["x-forwarded-proto"])[0] ?? forwardedValuesOf(headers, "proto")[0]
  return first?.toLowerCase() === "https"
}

/** Some proxies add a port, or write `unknown`. */
const addressOfEntry = (entry: string): string => {
  const address = clientAddress(/^\[(.*)\](?::\d+)?$/.exec(entry)?.[1] ?? entry.replace(/^([\d.]+):\d+$/, "$1"))
  return isIP(address) === 0 ? unknownAddress : address
}

/** Each proxy appends the address of its own client. The entries before the last untrusted one may be forged. */
const namedAddressOf = (headers: Headers, isProxy: (address: string) => boolean): string => {
  const named = [listOf(headers["x-forwarded-for"]), forwardedValuesOf(headers, "for"), listOf(headers["x-real-ip"])]
    .map((entries) => entries.map(addressOfEntry))
    .flatMap((addresses) => addresses.findLast((address) => !isProxy(address)) ?? addresses.slice(0, 1))
  // A proxy may set one of the headers and pass on the others, in which a client could claim to be local.
  return named.find((address) => !isLoopback(address)) ?? named[0] ?? unknownAddress
}

/** Any site can make a page whose origin is `null`. Other schemes than HTTP belong to installed applications. */
const isForeignOrigin = (origin: Headers[string]): boolean => {
  const url = URL.parse(String(origin))
  if (url === null || !/^https?:$/.test(url.protocol)) return origin === "null"
  return !isLoopback(url.hostname.replace(/^\[|\]$/g, "")) && !url.hostname.endsWith(".localhost")
}

/**
 * The address of a WebSocket client. `peer` is the address of its connection. A proxy may name another address if it runs on this machine,
 * or if `isProxy` accepts it. A page of another site is never local.
 */
export const webSocketClientAddress = (peer: string, headers: Headers, isProxy: (address: string) => boolean): string => {
  // A Unix socket has no address, but neither has a TCP socket that was reset.
  if (peer === "") return isForwarded(headers) ? unknownAddress : peer
  const isNamed = (isLoopback(peer) || isProxy(peer)) && isForwarded(headers)
  const address = isNamed ? namedAddressOf(headers, isProxy) : peer
  return isLoopback(address) && isForeignOrigin(headers["origin"]) ? unknownAddress : address
}

/**
 * `handle` and `handleUpgrade` of an embedded broker, which check their arguments and pass the connection to MQTT's inlet.
 */
import { Socket } from "node:net"
import type { Duplex } from "node:stream"
import { clientAddress } from "@effectmq/network/core/ClientAddress"
import type { Inlet } from "@effectmq/network/internal/Inlet"
import { isLoopback } from "@effectmq/network/Loopback"
import type { BrokerOptions, EmbeddedBroker } from "../../BrokerTypes.js"
import type { Reporter } from "./Reporter.js"

/** Streams of the package `readable-stream` are no instances of Node's classes. */
const isByteStream = (stream: Duplex | undefined): boolean =>
  [stream?.on, stream?.read, stream?.write, stream?.destroy].every((one) => typeof one === "function") &&
  !stream?.readableEncoding

export const handOver = (
  inlet: Inlet,
  { authenticate }: BrokerOptions,
  reporter: Reporter
): Pick<EmbeddedBroker, "handle" | "handleUpgrade"> => {
  /** A broker that admits everybody serves only this machine, as its own listeners do. */
  const admits = (stream: Duplex, below: Duplex): boolean => {
    const { localAddress, remoteAddress } = below as Socket
    // A TCP socket that its client has reset has no remote address, but its input can still be read.
    const isLocal = remoteAddress === undefined ? localAddress === undefined : isLoopback(clientAddress(remoteAddress))
    if (authenticate !== undefined || isLocal) return true
    reporter.warnOnce("to serve clients of other machines, pass the option authenticate")
    stream.on("error", () => {}).destroy()
    return false
  }
  return {
    handle: (stream, request) => {
      if (!isByteStream(stream)) throw new TypeError("handle takes a duplex stream of bytes")
      if (request !== undefined && typeof request?.headers !== "object")
        throw new TypeError("the second argument of handle must be an HTTP request")
      if (admits(stream, request?.socket ?? stream)) inlet.target?.accept(stream, request)
    },
    handleUpgrade: (request, socket, head) => {
      if (typeof request?.headers !== "object" || !(socket instanceof Socket) || !Buffer.isBuffer(head))
        throw new TypeError("handleUpgrade takes the request, the socket and the head of an upgrade event")
      if (admits(socket, socket)) inlet.target?.upgrade(request, socket, head)
    }
  }
}

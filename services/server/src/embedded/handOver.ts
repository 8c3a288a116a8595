/**
 * `handle` and `handleUpgrade` of an embedded broker, which check their arguments and pass the connection to MQTT's inlet.
 */
import { type Server, Socket } from "node:net"
import type { Duplex } from "node:stream"
import { clientAddress } from "@effectmq/network/sockets/ClientAddress"
import type { Inlet } from "@effectmq/network/listeners/Inlet"
import { isLoopback } from "@effectmq/network/sockets/Loopback"
import type { BrokerOptions, EmbeddedBroker } from "../BrokerTypes.js"
import type { Reporter } from "./Reporter.js"

/** Streams of the package `readable-stream` are no instances of Node's classes. */
const isByteStream = (stream: Duplex | undefined): boolean =>
  [stream?.on, stream?.read, stream?.write, stream?.destroy].every((one) => typeof one === "function") &&
  !stream?.readableEncoding

/** Any other stream without an address may carry a remote client. So does a TCP socket that was reset, whose input can still be read. */
const isLocal = (stream: Duplex): boolean => {
  const { remoteAddress, server } = stream as Socket & { readonly server?: Server | null }
  if (remoteAddress !== undefined) return isLoopback(clientAddress(remoteAddress))
  // The address of a server on a Unix socket or a named pipe is its path.
  return stream instanceof Socket && typeof server?.address() === "string"
}

export const handOver = (
  inlet: Inlet,
  { authenticate }: BrokerOptions,
  reporter: Reporter
): Pick<EmbeddedBroker, "handle" | "handleUpgrade"> => {
  /** A broker that admits everybody serves only this machine, as its own listeners do. */
  const admits = (stream: Duplex, below: Duplex): boolean => {
    if (authenticate !== undefined || isLocal(below)) return true
    reporter.warnOnce("to serve clients of other machines, or streams without an address, pass the option authenticate")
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

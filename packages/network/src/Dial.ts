/**
 * The port for outgoing byte streams to servers outside the cluster. A simulation replaces it.
 */
import { connect, isIP } from "node:net"
import { connect as connectWithTls } from "node:tls"
import { tcpKeepAliveMs } from "@effectmq/runtime/clock/tcpKeepAliveMs"
import { lookupInTurn } from "./sockets/lookupInTurn.js"

export interface DialTarget {
  readonly host: string
  readonly port: number
  /** PEM. The server's certificate is always verified, by the system's authorities unless `ca` is given. */
  readonly tls?:
    | { readonly ca?: string | undefined; readonly certificate?: string | undefined; readonly key?: string | undefined }
    | undefined
}

export interface DialHandler {
  onData(chunk: Buffer): void
  /** The last call. It also reports a connection that could not be made. */
  onClose(reason: string): void
}

export interface OutboundStream {
  /** Bytes that are written before the connection is made wait for it. */
  write(bytes: Uint8Array): void
  close(): void
}

/** Throws if the TLS material cannot be parsed. */
export type Dial = (target: DialTarget, handler: DialHandler) => OutboundStream

export const dialSocket: Dial = ({ host, port, tls }, handler) => {
  const socket =
    tls === undefined
      ? connect({ host, port, lookup: lookupInTurn })
      : connectWithTls({
          host,
          port,
          lookup: lookupInTurn,
          ca: tls.ca,
          cert: tls.certificate,
          key: tls.key,
          ...(isIP(host) === 0 && { servername: host })
        })
  let reason = "the connection was closed"
  socket.setNoDelay(true).setKeepAlive(true, tcpKeepAliveMs)
  socket.on("data", (chunk: Buffer) => handler.onData(chunk))
  socket.on("error", (error: NodeJS.ErrnoException) => {
    reason = error.message || (error.code ?? reason)
  })
  socket.on("close", () => handler.onClose(reason))
  return { write: (bytes) => void socket.write(bytes), close: () => void socket.destroy() }
}

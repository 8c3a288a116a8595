/**
 * The gates between a socket that has its places and its carrier: the TLS handshake and the WebSocket request.
 * The main thread and the socket threads make them from the same settings.
 */
import type { IncomingMessage } from "node:http"
import type { SecureContextOptions } from "node:tls"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import type { CarrierHome } from "../connections/Carrier.js"
import { carrySocket } from "../sockets/SocketCarrier.js"
import type { Arrival, Stage } from "./AcceptGate.js"
import { isProxyAmong } from "./proxy/ProxyStage.js"
import type { HandshakeOptions } from "./tls/resumptionOptions.js"
import { type SeedSource, TlsStage } from "./tls/TlsStage.js"
import { carryWebSocket, type WebSocketConnection } from "./websocket/WebSocketCarrier.js"
import type { WebSocketOptions } from "./websocket/WebSocketOptions.js"
import { WebSocketStage } from "./websocket/WebSocketStage.js"

/** This is plain data, so that it can be posted to a thread. */
export interface HandshakeSettings {
  readonly handshakeTimeoutMs: number
  /** These proxies may name a client's address in the headers of a WebSocket request. */
  readonly proxyAddresses: ReadonlyArray<string>
  readonly tls: (HandshakeOptions & { readonly context: SecureContextOptions }) | undefined
  readonly ws: WebSocketOptions | undefined
}

export interface HandshakeHost<C> {
  readonly home: CarrierHome<C> & { readonly memoryBudget: Budget }
  readonly seeds: SeedSource
  /** The last check before the carrier. If it returns false, it has ended the socket. */
  admits?(arrival: Arrival): boolean
  onUpgraded?(connection: C, request: IncomingMessage): void
}

export interface HandshakeStages {
  readonly first: Stage
  readonly tls: TlsStage | undefined
  readonly webSocket: WebSocketStage | undefined
}

/** @throws Error that says which setting is wrong */
export const makeHandshakeStages = <C extends WebSocketConnection>(
  settings: HandshakeSettings,
  { admits, home, onUpgraded, seeds }: HandshakeHost<C>
): HandshakeStages => {
  const arrives = (arrival: Arrival): boolean => {
    if (admits?.(arrival) === false) return false
    arrival.gate.arrived(arrival)
    return true
  }
  const carry: Stage = (socket, arrival) => {
    if (arrives(arrival)) carrySocket(home, socket, arrival, arrival.certificate)
  }
  const isProxy = isProxyAmong(settings.proxyAddresses)
  const webSocket =
    settings.ws &&
    new WebSocketStage(settings.ws, isProxy, (socket, arrival, messageBytesMax, request) => {
      if (!arrives(arrival)) return
      const connection = carryWebSocket(home, socket, messageBytesMax, arrival, arrival.certificate)
      onUpgraded?.(connection, request)
    })
  const inner = webSocket?.stage ?? carry
  const tls =
    settings.tls && new TlsStage(settings.tls.context, settings.tls, settings.handshakeTimeoutMs, inner, seeds, home.memoryBudget)
  return { first: tls?.stage ?? inner, tls, webSocket }
}

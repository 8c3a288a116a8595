/**
 * What a listener is told, as plain data: five kinds of transport, the same limits for all.
 */
import type { RefusalReason } from "../ConnectionLimits.js"
import type { ConnectionOptions } from "../connections/ConnectionOptions.js"
import type { Inlet } from "./Inlet.js"
import type { ProxyProtocolOptions } from "./proxy/ProxyProtocolOptions.js"
import type { TlsOptions } from "./tls/TlsOptions.js"
import type { WebSocketOptions } from "./websocket/WebSocketOptions.js"

export interface ConnectionRate {
  readonly connectionsPerSecond: number
  /** How many may come at once after a quiet time. */
  readonly burst: number
}

/** What of a listener may change while it listens. */
export interface ListenerLimits {
  /** Holds for connections that wait, too. */
  readonly connectTimeoutMs: number
  /** Only ever becomes more: an old connection may hold what an old bound let it have. */
  readonly outputBytesMax: number
  /** undefined: no limit. */
  readonly rate: ConnectionRate | undefined
  /** Of a WebSocket message, for connections to come. */
  readonly messageBytesMax: number
}

interface CommonListenOptions extends Partial<ConnectionOptions> {
  readonly host: string
  /** 0 takes a free one: see `BoundListener.port`. */
  readonly port: number
  /** The setting that the port comes from: named to whoever finds it taken. */
  readonly portSetting?: string | undefined
  /** Connections that the system holds while they wait for their accept. Default: as many as the system allows. */
  readonly backlog?: number | undefined
  /** Also where processes share their ports (`node:cluster`), this one alone listens here. Default false. */
  readonly exclusive?: boolean | undefined
  /** Binds a socket of its own with `SO_REUSEPORT`: the system spreads connections over all such sockets. Default false. */
  readonly reusePort?: boolean | undefined
  /** Default: no limit. */
  readonly rate?: ConnectionRate | undefined
  /** How long PROXY header, TLS handshake and WebSocket request may take together. Default 10 s. */
  readonly handshakeTimeoutMs?: number | undefined
  /** How many may be in them; with one more, the one that takes longest is ended. Default: no limit, except with a small memory budget. */
  readonly handshakesMax?: number | undefined
  /** Told of each connection that is refused before its protocol hears of it, besides the log. */
  readonly onRefused?: ((reason: RefusalReason, address: string, detail: string) => void) | undefined
  readonly proxyProtocol?: ProxyProtocolOptions | undefined
}

export interface TcpListenOptions extends CommonListenOptions {
  readonly kind: "tcp"
  /** The connections come from the program, and no port is opened. The bound listener has an empty host. */
  readonly inlet?: Inlet | undefined
}

export interface TlsListenOptions extends CommonListenOptions {
  readonly kind: "tls"
  readonly tls: TlsOptions
}

export interface WsListenOptions extends CommonListenOptions {
  readonly kind: "ws"
  readonly ws?: Partial<WebSocketOptions> | undefined
}

export interface WssListenOptions extends CommonListenOptions {
  readonly kind: "wss"
  readonly tls: TlsOptions
  readonly ws?: Partial<WebSocketOptions> | undefined
}

/** One stream for each connection, opened by the client. `backlog`, `exclusive`, `reusePort` and `proxyProtocol` are about TCP and do not apply. */
export interface QuicListenOptions extends CommonListenOptions {
  readonly kind: "quic"
  readonly tls: TlsOptions
  /** The name that clients must offer by ALPN. */
  readonly applicationProtocol: string
}

export type ListenOptions = TcpListenOptions | TlsListenOptions | WsListenOptions | WssListenOptions

export type AnyListenOptions = ListenOptions | QuicListenOptions

/** A fleet comes back at once. The system lowers it to what it allows (`net.core.somaxconn`). */
export const defaultBacklog = 65_535
export const defaultHandshakeTimeoutMs = 10_000

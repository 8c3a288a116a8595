/**
 * One accepted connection as a protocol sees it, whatever carries it.
 *
 * The contract of the hot path: the protocol's handler is called synchronously with each received chunk; it writes answers
 * straight into the connection's output slab with `reserve` / `buffer` / `length`; the network writes every dirty
 * connection once per tick. No Effect, promise or closure per message.
 *
 * When thousands of a listener's connections are active at once, short input and output may wait for a few ticks.
 */
import type { ConnectionBudget } from "../budgets/ConnectionBudget.js"

export type TransportKind = "tcp" | "tls" | "ws" | "wss"

/** As settings, metrics and logs name them. Wherever a `TransportKind` is given, QUIC counts as `tls`, and `isQuic` tells them apart. */
export type AnyTransportKind = TransportKind | "quic"

export const transportKindOf = (kind: AnyTransportKind): TransportKind => (kind === "quic" ? "tls" : kind)

export const anyTransportKindOf = (kind: TransportKind, isQuic: boolean | undefined): AnyTransportKind =>
  isQuic === true ? "quic" : kind

export interface PeerCertificate {
  readonly commonName?: string | undefined
  /** Its parts are in the order of the certificate. It is empty if a proxy has verified the certificate, and so is the fingerprint. */
  readonly subject: string
  readonly fingerprint256: string
  /** The subject alternative names, as `X509Certificate.subjectAltName` gives them. */
  readonly alternativeNames?: string | undefined
  /** The key hashes of the authority that has signed it and of those above that one, as far as the listener's own file has them. */
  readonly authorityIds?: ReadonlyArray<string> | undefined
}

/** Why a connection ended, for logs, metrics and the protocol. */
export type CloseReason =
  | "peer-closed"
  | "peer-reset"
  | "closed-by-broker"
  | "idle-timeout"
  | "connect-timeout"
  | "output-overflow"
  | "frame-too-large"
  | "protocol-error"
  | "drain"
  | "tls-error"
  | "certificate-revoked"
  /** The protocol's handler threw: a bug of ours, logged with its stack; only this connection pays. */
  | "handler-fault"
  /** Another process of the node serves the connection from now on. */
  | "moved"

export interface Connection {
  /** Unique while the process lives. */
  readonly id: number
  readonly transport: TransportKind
  /** Its `transport` is `tls` then. */
  readonly isQuic: boolean
  /** Address of the client: as PROXY protocol says where that is trusted, else the socket's. */
  readonly remoteAddress: string
  readonly remotePort: number
  readonly localPort: number
  /** The address of this node that the client came to, where it is known. */
  readonly localAddress?: string | undefined
  readonly peerCertificate: PeerCertificate | undefined
  /** The connection's share of the node's work and memory. It is created on first use. */
  readonly budget: ConnectionBudget

  /** Output slab; valid from `reserve` to the next call of anything. */
  buffer: Buffer
  /** Bytes used in `buffer`; a writer writes from here and moves it. */
  length: number
  /** Makes room for `size` more bytes at `buffer[length]` and marks the connection for this tick's write. */
  reserve(size: number): void
  /** Appends bytes (copied). */
  write(bytes: Uint8Array): void
  /**
   * Appends `source[start, end)` and gives where in `buffer` it begins, for who must change some of it. Cheapest where a range
   * follows the one before it, as messages do that came in one chunk for one reader.
   */
  writeRange(source: Buffer, start: number, end: number): number
  /** Appends bytes that nobody will ever change, for instance a big payload on its way to many readers: not copied when large. */
  writeShared(bytes: Buffer): void
  /** Writes now what has gathered; else it is written at the end of the tick. */
  flush(): void
  /** Bytes accepted but not yet taken by the system: the measure of a slow reader. */
  bufferedBytes(): number
  /** Bytes of the protocol since the connection was accepted. */
  readonly receivedBytes: number
  readonly sentBytes: number
  /** True from when `bufferedBytes` passed the high-water mark until `onDrain`: a field, cheap to ask per message. */
  readonly saturated: boolean

  /**
   * The peer has shown who it is (for MQTT: its CONNECT was accepted). Until then the listener's `connectTimeoutMs` runs from the
   * accept, and ends the connection with `connect-timeout`.
   */
  established(): void
  /**
   * Whether the peer waits for the protocol's answer to who it says it is. The time that the answer takes is not the peer's:
   * `connectTimeoutMs` begins anew behind it, and the answer has a minute.
   */
  answering(isAnswering: boolean): void
  /**
   * How long the peer may be silent once established, in milliseconds; 0 for ever. Every received chunk starts it again, so
   * does a pause. When it passes, `onIdle` is called or, where the handler has none, the connection is closed with
   * `idle-timeout`. Never early, late by at most half a second. For MQTT keep alive pass 1.5 times its value.
   */
  setIdleTimeout(timeoutMs: number): void

  /**
   * Stops and goes on reading: back-pressure on a publisher. `reason` is one bit (1, 2, 4...), so that two causes do not undo
   * each other; the lower 16 are the protocol's. What the system had already read may still arrive after `pause`: at most a few chunks.
   */
  pause(reason: number): void
  resume(reason: number): void
  /** Gives the handler the input that has been read but waits for its turn. The connection's own handler must not call it. */
  handleWaitingInput(): void
  /** Calls back once the input that has reached the socket so far has left its socket thread. Without a thread, it calls back at once. */
  fetchInput(done: () => void): void

  /**
   * Shows `listener` the output as it leaves, lent; undefined ends that, and so does `handTo`. Answers how many bytes that were written
   * before are still to leave.
   */
  tapOutput(listener: ((bytes: Buffer) => void) | undefined): number

  /** From now on another handler has the connection: the one before hears nothing more of it, not even its end. `isRelayed` is true by default. */
  handTo(handler: ConnectionHandler, isRelayed?: boolean): void

  /**
   * Ends only the output, so that all input arrives that the peer sends before it notices. Later output is dropped.
   * Returns false and ends nothing if output is still waiting.
   */
  endOutput(): boolean

  /**
   * Flushes, then ends; what arrives or is written from now on is dropped. `onClose` follows, never from within this call.
   * Safe to call twice. With `waitsForPeer`, the peer gets `closeTimeoutMs` to end the connection first, unless this is called again.
   */
  close(reason: CloseReason, options?: { readonly waitsForPeer?: boolean }): void
  /** Ends at once and drops what has gathered in this tick. */
  destroy(reason: CloseReason): void
}

/** What a protocol gives back for an accepted connection. */
export interface ConnectionHandler {
  /** A received chunk; owned by the handler from now on (slices of it may be kept). */
  onData(chunk: Buffer): void
  /**
   * Saves a copy in the middle of a long packet. The handler may copy the first `length` bytes of `shared`, which is reused afterwards, and
   * must do nothing else. If it returns false, the same bytes come by `onData`.
   */
  absorb?(shared: Buffer, length: number): boolean
  /** `bufferedBytes` fell below the low-water mark after having been above the high-water mark. */
  onDrain(): void
  /**
   * The size of the protocol's packet that begins at `at` of what was written; 0 where that cannot be told. Over WebSocket each packet is
   * a message of its own then, which some clients need; without this method what is written at once is one.
   */
  packetSizeAt?(written: Buffer, at: number): number
  /** Nothing was received for the time of `setIdleTimeout`. Called again each time it passes, until the handler closes. */
  onIdle?(): void
  /** The memory budget ran out and this connection held the most: log it and tell the peer. The connection is closed afterwards. */
  onEvicted?(): void
  /** The bytes of messages that the protocol holds in memory for this client, apart from the connection's unsent output. */
  evictableBytes?(): number
  /** The part of the connection's account that open transactions hold. It counts against the client even while the broker slows it. */
  transactionBytes?(): number
  /** Names the client in the log. */
  evictionName?(): string
  /** The last call. */
  onClose(reason: CloseReason): void
  /** The node is stopping: say goodbye in the protocol's way and close. */
  onShutdown(): void
}

/** Called once per accepted connection, before anything is read from it. It may already write. */
export type ConnectionAcceptor = (connection: Connection) => ConnectionHandler

/**
 * What differs between sockets, WebSockets and memory: one stateless object of functions for each, shared by all connections.
 *
 * The rest, gathering and bounding output, deadlines, closing, is the same class for all (`StreamConnection`), so that the hot
 * fields have one hidden class whatever carries the bytes.
 */
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import type { CloseReason, PeerCertificate, TransportKind } from "./Connection.js"

export interface PeerAddress {
  readonly remoteAddress: string
  readonly remotePort: number
  readonly localPort: number
  readonly localAddress?: string | undefined
}

/** `C` is the class of the connections, which is `StreamConnection` on the main thread. */
export interface Carrier<C> {
  /**
   * Hands bytes over. True when they were taken at once and their memory is free again; else `connection.onSent()` follows exactly
   * when it is. Called again only after that.
   */
  send(connection: C, bytes: Buffer): boolean
  /**
   * Takes a copy of a few bytes, to write them in one system call with those of the `send` that follows at once.
   * Returns false if it has not taken them.
   */
  prepend?(connection: C, header: Buffer): boolean
  /** Says goodbye after what was sent, keeps reading until the peer ends too. `connection.onClosed` follows. */
  end(connection: C): void
  /** Ends at once. `connection.onClosed` follows, not from within this call. */
  abort(connection: C): void
  /** The socket or handle whose buffers are in the system, if there is one. */
  systemSocket?(connection: C): object
  /** The input that the carrier has read for a paused connection, and still holds. */
  unreadBytes?(connection: C): number
  /** The output that the carrier has taken, and still holds in the process. */
  unsentBytes?(connection: C): number
  /** Present if another thread reads the socket. Calls back once the input that has reached the socket so far has left that thread. */
  fetchInput?(connection: C, done: () => void): void
  pauseReading(connection: C): void
  resumeReading(connection: C): void
}

/** The members of a connection that the carriers of sockets use. A socket thread implements them too. */
export interface CarriedConnection {
  readonly socket: unknown
  readonly home: { readonly memoryBudget: Budget; hasTurn(connection: CarriedConnection): boolean }
  readonly transport: TransportKind
  readonly remoteAddress: string
  readonly pauseBits: number
  sentCallback: ((error?: Error | null) => void) | undefined
  /** The former carrier must not call the connection again. The new one takes over its pause and its pending write. */
  changeCarrier(carrier: Carrier<CarriedConnection>, socket: unknown): void
  pause(reason: number): void
  resume(reason: number): void
  absorb?(shared: Buffer, length: number): boolean
  onReceived(chunk: Buffer): void
  onSent(): void
  onEnded(): void
  onFailed(reason: CloseReason): void
  onClosed(): void
}

/** Creates the connection for a socket that has passed all gates. */
export interface CarrierHome<C> {
  accept(carrier: Carrier<C>, socket: unknown, peer: PeerAddress, certificate: PeerCertificate | undefined): C
}

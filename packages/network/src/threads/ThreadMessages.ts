/**
 * What the main thread and a socket thread tell each other. Frequent events are records in the batches of a `Channel`, and rare ones are notes.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import type { Measurement } from "@effectmq/runtime/memory/MemoryBudget"
import type { TicketSeed } from "@effectmq/schemas/rpc/TicketRpcs"
import type { RefusalReason } from "../ConnectionLimits.js"
import type { CloseReason, PeerCertificate } from "../connections/Connection.js"
import type { HandshakeSettings } from "../listeners/makeHandshakeStages.js"
import type { IssuedAs } from "../listeners/tls/core/X509Fields.js"
import type { TcpHandle } from "../sockets/TcpHandles.js"

/** The main thread's events for a connection, apart from its output and its confirmations. */
export type Command =
  | { readonly kind: "end"; readonly reason: CloseReason }
  | { readonly kind: "abort" }
  /** The thread answers with `fetched` once it has read the socket. */
  | { readonly kind: "fetch" }
  /** Asks for the handle of a plain connection. No output follows until the note `returned` or the report `kept` has arrived. */
  | { readonly kind: "recall" }

/** A socket thread's events for a connection, apart from its input and its confirmations. */
export type Report =
  | {
      readonly kind: "opened"
      readonly remoteAddress: string
      readonly certificate: PeerCertificate | undefined
      readonly chain: ReadonlyArray<IssuedAs> | undefined
    }
  | { readonly kind: "refused"; readonly reason: RefusalReason; readonly detail: string }
  /** The peer has ended its output, or it has broken the rules of WebSocket, which `reason` then names. */
  | { readonly kind: "ended"; readonly reason?: CloseReason }
  | { readonly kind: "kept" }
  | { readonly kind: "fetched" }
  /** This is the last event. */
  | { readonly kind: "closed"; readonly failure: CloseReason | undefined }

export type NoteToThread =
  | {
      readonly kind: "listener"
      readonly listenerId: number
      readonly settings: HandshakeSettings
      readonly seed: TicketSeed | undefined
    }
  | { readonly kind: "stopListener"; readonly listenerId: number }
  /** A connection that has yet to make its handshakes. `unread` is the input behind its PROXY header. */
  | {
      readonly kind: "arrive"
      readonly id: number
      readonly listenerId: number
      readonly handle: TcpHandle
      readonly remoteAddress: string
      readonly unread: Uint8Array | undefined
      /** The wall-clock time of the listener's seeds, by which a resumed session's certificate expires. */
      readonly atMs: number
    }
  /** A plain connection that is already open. */
  | { readonly kind: "adopt"; readonly id: number; readonly handle: TcpHandle }
  /** Carries the thread's part of the memory budget. The thread answers with `pong` once it has read its sockets. */
  | { readonly kind: "ping"; readonly measured: Measurement }

export type NoteToMain =
  /** `held` is the input that the thread has read beyond the window. */
  | { readonly kind: "returned"; readonly id: number; readonly handle: TcpHandle; readonly held: Uint8Array | undefined }
  | { readonly kind: "pong"; readonly usedBytes: number }

export interface ToThread {
  readonly event: Command
  readonly note: NoteToThread
}

export interface ToMain {
  readonly event: Report
  readonly note: NoteToMain
}

/** A receiver confirms a connection's bytes in steps of this size. */
export const confirmedBytesMin = 8 * 1024

/** A sender stops while so many of a connection's bytes are not confirmed. */
export const windowBytesMin = 4 * confirmedBytesMin
const windowBytesMax = 256 * 1024

export const windowBytesOf = (share: Allowance): number => Math.max(windowBytesMin, share.capped(windowBytesMax))

/**
 * The port that connects the nodes of a cluster: links that carry frames both ways, in order, between two nodes that have proven
 * who they are. Each link is for one channel, a named and versioned protocol such as `raft/1`.
 * Adapters: `SocketNodeTransport.layer`, `MemoryNodeTransport`.
 */
import * as Context from "effect/Context"
import * as Data from "effect/Data"
import type * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"

/** The largest frame, on every transport and the same for all nodes. */
export const nodeFrameBytesMax = 16 * 1024 * 1024

export interface NodeLink {
  readonly peerNodeId: number
  /** For logs. */
  readonly peerAddress: string
  /**
   * Never waits. The frame has at most `nodeFrameBytesMax` bytes, at least one, and must not change afterwards. Whoever sends on
   * while the link is saturated has it ended.
   */
  send(frame: Uint8Array): void
  /** The other takes more slowly than this side sends: send no more until `onDrain`. */
  readonly saturated: boolean
  /** Rises whenever anything arrives, signs of life included. Absent on a link that has no signs of life. */
  readonly heardCount?: number
  /** Ends the link; `onClose` follows, never from within this call. */
  close(reason: string): void
}

export interface NodeLinkHandler {
  /** Owned by the handler from now on. */
  onFrame(frame: Uint8Array): void
  /** The link was saturated and is no more. */
  onDrain?(): void
  /** The last call. */
  onClose(reason: string): void
}

export type NodeLinkAcceptor = (link: NodeLink) => NodeLinkHandler

export interface NodeTarget {
  readonly nodeId: number
  /** `host:port` */
  readonly address: string
}

/** A node that is reached only through another one. */
export interface NodeDetour {
  readonly nodeId: number
  readonly viaNodeId: number
}

/** Nobody answers there, or whoever does is not who was looked for. */
export class NodeUnreachable extends Data.TaggedError("NodeUnreachable")<{
  readonly target: NodeTarget
  readonly message: string
  /** True where the system there says that nobody hears at the port: the process is not running. */
  readonly isRefused?: boolean
  /** True if the node has answered that it does not accept this channel, for example because it does not serve that protocol. */
  readonly lacksChannel?: boolean
  /** True if TLS or the handshake has failed in a way that a restart of the node does not explain. */
  readonly isRejected?: boolean
}> {}

export interface NodeTransportService {
  readonly nodeId: number
  /** Where this node hears the others; port 0 where it does not. */
  readonly host: string
  readonly port: number
  /** Takes links of a channel until the scope closes; those that are open then are ended. One acceptor a channel. */
  accept(channel: string, acceptor: NodeLinkAcceptor): Effect.Effect<void, never, Scope>
  /** Succeeds once both sides have proven themselves. Who connects closes the link. */
  connect(target: NodeTarget, channel: string, acceptor: NodeLinkAcceptor): Effect.Effect<NodeLink, NodeUnreachable>
  /** Present on a `DetourTransport`. */
  detours?(): ReadonlyArray<NodeDetour>
  /** The nodes from which an open link has received nothing for longer than its signs of life allow. Present on a `DetourTransport`. */
  silentNodes?(): ReadonlyArray<number>
  /** Whether a large frame reaches the node and comes back in time. A failure starts the search for a detour. Present on a `DetourTransport`. */
  probe?(target: NodeTarget, waitMs: number): Effect.Effect<boolean>
}

export class NodeTransport extends Context.Service<NodeTransport, NodeTransportService>()(
  "@effectmq/network/nodes/NodeTransport"
) {}

/**
 * The one connection that this node opens to each other node for the links of its shard groups.
 *
 * Invariant: a connection ends when the metadata show that its node was fenced or has changed. A node that lost power leaves
 * a connection that looks alive, and new links must not wait for its time-out.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import { type NodeLinkAcceptor, type NodeTransportService, NodeUnreachable } from "@effectmq/network/nodes/NodeTransport"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import { sharedLinksChannel } from "@effectmq/schemas/rpc/GroupLink"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import { SharedConnection } from "./SharedConnection.js"

interface Dialed {
  readonly node: NodeState
  readonly ready: Deferred.Deferred<SharedConnection, NodeUnreachable>
  connection: SharedConnection | undefined
}

const isSameProcess = (before: NodeState, now: NodeState | undefined): boolean =>
  before.rpcAddress === now?.rpcAddress &&
  before.registeredAtMs === now?.registeredAtMs &&
  (now.fencedAtMs === undefined || now.fencedAtMs === before.fencedAtMs)

export class NodeConnections {
  private readonly dialedByNodeId = new Map<number, Dialed>()

  constructor(
    private readonly transport: NodeTransportService,
    /** A connection attempt outlives the caller that began it, since others may wait for it. */
    private readonly fork: (effect: Effect.Effect<unknown>) => void
  ) {}

  open(node: NodeState, acceptor: NodeLinkAcceptor): Effect.Effect<void, NodeUnreachable> {
    return Effect.suspend(() => {
      const known = this.dialedByNodeId.get(node.nodeId)
      const { ready } = known === undefined || known.connection?.isClosed === true ? this.dial(node) : known
      return Effect.flatMap(Deferred.await(ready), (connection) =>
        connection.isClosed ? Effect.fail(ended(node)) : Effect.sync(() => connection.open(acceptor))
      )
    })
  }

  /** Without an image, all connections end. */
  closeStale(image?: Image): void {
    // A waiter continues inside `doneUnsafe` and may dial again, so the loop reads a copy.
    for (const [nodeId, { connection, node, ready }] of [...this.dialedByNodeId]) {
      if (isSameProcess(node, image?.nodesById.get(String(nodeId)))) continue
      this.dialedByNodeId.delete(nodeId)
      connection?.close(image === undefined ? "the node stops" : "the other node was fenced or has changed")
      Deferred.doneUnsafe(ready, Effect.fail(ended(node)))
    }
  }

  private dial(node: NodeState): Dialed {
    const { nodeId, rpcAddress: address = "" } = node
    const dialed: Dialed = { node, ready: Deferred.makeUnsafe(), connection: undefined }
    const isWanted = () => this.dialedByNodeId.get(nodeId) === dialed
    this.dialedByNodeId.set(nodeId, dialed)
    this.transport
      .connect({ nodeId, address }, sharedLinksChannel, (link) => (dialed.connection = new SharedConnection(link)))
      .pipe(
        Effect.map(() => dialed.connection as SharedConnection),
        Effect.tap((connection) => Effect.sync(() => isWanted() || connection.close("no longer needed"))),
        Effect.tapError(() => Effect.sync(() => isWanted() && this.dialedByNodeId.delete(nodeId))),
        Deferred.into(dialed.ready),
        this.fork
      )
    return dialed
  }
}

const ended = ({ nodeId, rpcAddress: address = "" }: NodeState) =>
  new NodeUnreachable({ target: { nodeId, address }, message: `the connection to node ${nodeId} has ended` })

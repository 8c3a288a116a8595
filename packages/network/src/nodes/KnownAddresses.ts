/**
 * Lets a node reach others at the addresses of its configuration when those in the metadata are out of date. So all nodes can move at once:
 * they find each other, and then register their new addresses. A wrong address is harmless, since the handshake checks the id of the node.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { type NodeTarget, NodeTransport, type NodeTransportService } from "./NodeTransport.js"

export const make = (transport: NodeTransportService, configured: ReadonlyArray<NodeTarget>): NodeTransportService => {
  /** By node. A caller may give up on an address that does not answer, so the next call begins with the other unless this one has worked. */
  const firstAddresses = new Map<number, string>()
  return {
    nodeId: transport.nodeId,
    host: transport.host,
    port: transport.port,
    accept: (channel, acceptor) => transport.accept(channel, acceptor),
    connect: (target, channel, acceptor) =>
      Effect.suspend(() => {
        const other = configured.find(({ address, nodeId }) => nodeId === target.nodeId && address !== target.address)
        if (other === undefined) return transport.connect(target, channel, acceptor)
        const [first, second] = firstAddresses.get(target.nodeId) === other.address ? [other, target] : [target, other]
        const attempt = (one: NodeTarget) =>
          Effect.tap(
            transport.connect(one, channel, acceptor),
            Effect.sync(() => firstAddresses.set(one.nodeId, one.address))
          )
        firstAddresses.set(target.nodeId, second.address)
        // The node counts as not running only if both addresses refuse.
        return Effect.catch(attempt(first), (error) =>
          Effect.mapError(attempt(second), (later) => (error.isRefused === true ? later : error))
        )
      })
  }
}

/** Takes the place of the `NodeTransport` below it. */
export const layer = (configured: ReadonlyArray<NodeTarget>): Layer.Layer<NodeTransport, never, NodeTransport> =>
  Layer.effect(
    NodeTransport,
    Effect.map(NodeTransport, (transport) => make(transport, configured))
  )

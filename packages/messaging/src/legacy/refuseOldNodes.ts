/**
 * Releases 0.4 and 0.5 forward messages on a channel that this release no longer speaks, so they cannot run beside it. Such a node calls
 * every other node on that channel, which tells it apart from a stopped node that the metadata still list with its old version.
 */
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { NodeLinkAcceptor } from "@effectmq/network/nodes/NodeTransport"
import { isLegacyNode } from "../cluster/BrokerNodes.js"

const remedy = "a rolling upgrade starts from 0.6.0: stop all nodes, install this release on each, and start them all"

/** Closes every link, and reports each old node once. */
export const refuseOldNodes = (metadata: Pick<MetadataService, "image">, report: (message: string) => void): NodeLinkAcceptor => {
  const reportedIds = new Set<number>()
  return (link) => {
    const node = metadata.image().nodesById.get(String(link.peerNodeId))
    if (node !== undefined && isLegacyNode(node) && !reportedIds.has(node.nodeId)) {
      reportedIds.add(node.nodeId)
      report(`node ${node.nodeId} runs ${node.version} and cannot exchange messages with this node, because ${remedy}`)
    }
    link.close(remedy)
    return { onFrame: () => {}, onClose: () => {} }
  }
}

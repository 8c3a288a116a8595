/**
 * How the new owner of a shard group learns which nodes have consumers or deliveries of its queues. See docs/architecture/amqp-queues.md#failover.
 */
import { groupOf, isAlive } from "@effectmq/metadata/core/placement/Groups"
import type { NodeLinkAcceptor, NodeTransportService } from "@effectmq/network/nodes/NodeTransport"
import type { ConsumerNodes } from "@effectmq/queues/links/server/QueueServer"
import { Wire } from "@effectmq/queues/links/Wire"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import { endpointOfNode, nodeOfEndpoint } from "@effectmq/schemas/rpc/GroupLink"
import { ConsumersAnswer, ConsumersRequest, consumersChannel } from "@effectmq/schemas/rpc/QueueLink"
import * as Effect from "effect/Effect"
import { askPatiently, otherBrokers } from "./askNode.js"
import type { QueueLinks, QueueLinksParts } from "./QueueLinks.js"

/** The links of this node's clients, and its transport to other nodes. */
export interface NodeLinks {
  readonly links: QueueLinks
  readonly transport: NodeTransportService
}

export const serveConsumers =
  (links: QueueLinks): NodeLinkAcceptor =>
  (stream) => {
    const control = (request: ConsumersRequest) => wire.control({ is: "answer", willResume: links.ownerChanged(request) })
    const wire: Wire<ConsumersAnswer, ConsumersRequest> = new Wire(
      stream,
      links.time,
      { control, closed: () => {} },
      ConsumersRequest
    )
    return wire
  }

export const consumerNodes = (
  parts: Pick<QueueLinksParts, "metadata" | "origin" | "run" | "time">,
  { links, transport }: NodeLinks
): Omit<ConsumerNodes, "ownQueue" | "whenSettled"> => {
  const { metadata, origin, run } = parts
  const request = { is: "ask", group: origin.groupId, epoch: origin.epoch } as const
  return {
    epoch: origin.epoch,
    isAlive: (endpoint) => isAlive(metadata.image(), nodeOfEndpoint(endpoint)),
    isOpen: () => groupOf(metadata.image(), origin.groupId)?.isOpen === true,
    ask: (done, hasResumed) => {
      const endpoints: Array<number> = []
      const ask = (node: NodeState) => {
        const take = ({ willResume }: ConsumersAnswer): boolean => {
          if (willResume) endpoints.push(endpointOfNode(node.nodeId))
          return true
        }
        const question = { channel: consumersChannel, request, schema: ConsumersAnswer, take }
        return askPatiently(() => !hasResumed(endpointOfNode(node.nodeId)), parts, transport, node, question)
      }
      const others = Effect.forEach(otherBrokers(parts, transport), ask, { concurrency: "unbounded" })
      run(Effect.map(others, () => done(links.ownerChanged(request) ? [...endpoints, links.groupId] : endpoints)))
    }
  }
}

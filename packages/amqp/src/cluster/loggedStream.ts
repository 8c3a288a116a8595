/**
 * A stream of queue or host messages that logs why it ends if the other shard group sends something unreadable.
 */
import { streamed } from "@effectmq/network/nodes/NodeStream"
import type { NodeLinkAcceptor } from "@effectmq/network/nodes/NodeTransport"
import { Wire } from "@effectmq/queues/links/Wire"
import * as Effect from "effect/Effect"

export const loggedStream = (run: (effect: Effect.Effect<void>) => void, accept: NodeLinkAcceptor): NodeLinkAcceptor =>
  streamed((stream) => {
    const handler = accept(stream)
    if (handler instanceof Wire) {
      const warning = Effect.logWarning("a link between shard groups ends, because a message cannot be read")
      handler.onUnreadable = (cause) => run(Effect.annotateLogs(warning, { group: stream.peerNodeId, cause }))
    }
    return handler
  })

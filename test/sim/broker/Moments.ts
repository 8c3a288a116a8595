/**
 * The moments in the talk between brokers at which faults are aimed, told by the frames that a node has just taken in.
 */
import { type NodeLinkAcceptor, NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

/** By channel: what the frame of each moment looks like. */
const patterns: Readonly<Record<string, Readonly<Record<string, RegExp>>>> = {
  "broker/2": { forwarded: /^[^{\xff]/, acknowledged: /"is":"acks"/, routed: /"is":"routes"/, confirmed: /"is":"confirmed"/ },
  "retained/1": { retained: /"is":"write"/, stored: /"is":"written"/, handedOver: /"is":"merge"/, paged: /"is":"page"/ },
  "clients/2": { asked: /tag.find/, found: /seenAtMs/ },
  "clients/3": { claimed: /"claim"/, granted: /^\[\[\d/, settled: /"settled"/ }
}

export const moments: ReadonlyArray<string> = Object.values(patterns).flatMap((byMoment) => Object.keys(byMoment))

/** The transport as it is, which tells of each moment. */
export const watchedTransport = (
  tell: (moment: string, fromNodeId: number) => void
): Layer.Layer<NodeTransport, never, NodeTransport> => {
  const watched =
    (channel: string, acceptor: NodeLinkAcceptor): NodeLinkAcceptor =>
    (link) => {
      const handler = acceptor(link)
      const byMoment = patterns[channel]
      if (byMoment === undefined) return handler
      return {
        onFrame: (frame) => {
          const text = Buffer.from(frame.subarray(0, 96)).toString("latin1")
          for (const [moment, pattern] of Object.entries(byMoment)) if (pattern.test(text)) tell(moment, link.peerNodeId)
          handler.onFrame(frame)
        },
        onDrain: () => handler.onDrain?.(),
        onClose: (reason) => handler.onClose(reason)
      }
    }
  return Layer.effect(
    NodeTransport,
    Effect.map(NodeTransport, (transport) => ({
      ...transport,
      accept: (channel, acceptor) => transport.accept(channel, watched(channel, acceptor)),
      connect: (target, channel, acceptor) => transport.connect(target, channel, watched(channel, acceptor))
    }))
  )
}

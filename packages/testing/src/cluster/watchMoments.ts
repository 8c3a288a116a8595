/**
 * The transport between nodes as it is, which reports each frame that marks a `Moment`.
 */
import { type NodeLinkAcceptor, NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { syncedFormat } from "@effectmq/schemas/journal/CompactMessage"
import { journalChannel } from "@effectmq/schemas/journal/JournalMessage"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Moment } from "../Scenario.js"

const momentByMessage: Readonly<Record<string, Moment>> = {
  position: "promised",
  have: "copying",
  stored: "copied",
  follow: "following",
  synced: "synced",
  volatile: "handingOver",
  acks: "forwarded",
  claim: "claimed",
  sealedAt: "sealed"
}

/** A message in JSON, or an RPC in msgpack. */
const firstBytes = [0x7b, 0x85]
const named = /"is":"(\w+)"|tag.(claim)|"(sealedAt)"/

const momentOf = (channel: string, frame: Uint8Array): Moment | undefined => {
  if (frame[0] === syncedFormat && channel === journalChannel) return "synced"
  if (!firstBytes.includes(frame[0] ?? 0)) return undefined
  const bytes = Buffer.isBuffer(frame) ? frame : Buffer.from(frame)
  const found = named.exec(bytes.toString("latin1", 0, 120))
  return found === null ? undefined : momentByMessage[found[1] ?? found[2] ?? found[3] ?? ""]
}

export const watchMoments = (
  report: (moment: Moment, fromNodeId: number) => void
): Layer.Layer<NodeTransport, never, NodeTransport> => {
  const watched =
    (channel: string, acceptor: NodeLinkAcceptor): NodeLinkAcceptor =>
    (link) => {
      const handler = acceptor(link)
      return {
        onFrame: (frame) => {
          const moment = momentOf(channel, frame)
          handler.onFrame(frame)
          if (moment !== undefined) report(moment, link.peerNodeId)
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

/**
 * One end of a link between two shard groups. It hands each frame to the other end at once.
 */
import type { NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"

export const linkTo = (peerNodeId: number, peer: () => Pick<NodeLinkHandler, "onClose" | "onFrame">) => ({
  peerNodeId,
  peerAddress: "",
  saturated: false,
  send: (frame: Uint8Array) => peer().onFrame(frame),
  close: (reason: string) => peer().onClose(reason)
})

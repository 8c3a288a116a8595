/**
 * The channel that carries links between shard groups. The caller's first frame on a link is a `GroupLinkHello` in JSON; all others are those of its channel.
 *
 * One connection carries all links that a node opens to another node. Each frame starts with a `SharedFrame` byte and the link's number as an
 * unsigned varint.
 */
import * as Schema from "effect/Schema"

export const sharedLinksChannel = "groups/2"

/**
 * A link that belongs to a node, and not to one of its groups, names the node's *endpoint* as its origin. Endpoints are numbered from this base,
 * far above the shard groups. All nodes must agree on it.
 */
const endpointBase = 873_190_000
export const endpointOfNode = (nodeId: number): number => endpointBase + nodeId
/** The result is a node id only if the origin is an endpoint. */
export const nodeOfEndpoint = (origin: number): number => origin - endpointBase

export const SharedFrame = {
  open: 1,
  /** The rest of the frame is a frame of the link. */
  data: 2,
  /** The whole next frame is a frame of the link. This avoids copying large frames. */
  dataFollows: 3,
  /** The rest of the frame is the reason, in UTF-8. */
  close: 4
} as const

export const GroupLinkHello = Schema.Struct({
  channel: Schema.String,
  from: Schema.Number,
  /** Of the calling group. The link ends with it. */
  epoch: Schema.Number,
  to: Schema.Number
})
export type GroupLinkHello = typeof GroupLinkHello.Type

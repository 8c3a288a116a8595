/**
 * The channel that carries a link through a third node while its two ends cannot reach each other.
 *
 *     caller -> third node    forward
 *     third node -> host      deliver
 *     host -> caller          accepted or refused
 *
 * These three frames are JSON. The third node then copies frames in both directions without reading them. After `accepted` they are those of a
 * stream (`StreamFrames`) between the two ends, whose window bounds what the third node buffers.
 *
 * A link for this channel itself is a probe: the host accepts it, and the caller closes it.
 */
import * as Schema from "effect/Schema"

export const detourChannel = "detour/1"

/** The limit for each of the JSON frames. */
export const detourMessageBytesMax = 1024

const NodeId = Schema.Int.check(Schema.isGreaterThan(0))

export const DetourMessage = Schema.Union([
  Schema.Struct({ is: Schema.Literal("forward"), to: NodeId, channel: Schema.String }),
  Schema.Struct({ is: Schema.Literal("deliver"), from: NodeId, channel: Schema.String }),
  Schema.Struct({ is: Schema.Literal("accepted") }),
  /** The host does not accept the channel. If the third node cannot reach the host, it closes the link instead. */
  Schema.Struct({ is: Schema.Literal("refused") })
])
export type DetourMessage = typeof DetourMessage.Type

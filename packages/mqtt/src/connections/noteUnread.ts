/**
 * Counts and logs the publishes that were read from a client during a move, and that no shard group will handle.
 */
import { packetSizeAt } from "../codec/PacketParser.js"
import type { ConnectionContext } from "./core/ConnectionContext.js"

const publishType = 3

/** The chunks begin with a packet. */
export const noteUnread = (context: ConnectionContext, clientId: string, chunks: ReadonlyArray<Buffer>): void => {
  const bytes = Buffer.concat(chunks)
  let count = 0
  for (let at = 0; at < bytes.length; at += packetSizeAt(bytes, at) || bytes.length) if (bytes[at] >> 4 === publishType) count++
  if (count === 0) return
  context.counters.publishesRefused += count
  context.log("info", "publishes dropped: the connection ended while its session moved", { clientId, publishes: count })
}

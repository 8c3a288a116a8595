/**
 * Relays a connection to the node that has its session, and takes it back when the session moves.
 */
import type { Connection, ConnectionHandler } from "@effectmq/network/connections/Connection"
import type { NodeTarget } from "@effectmq/network/nodes/NodeTransport"
import type { RelayService } from "@effectmq/network/nodes/relay/Relay"
import { packetSizeAt } from "../codec/PacketParser.js"
import type { ConnectionContext, RelayedLogin } from "./core/ConnectionContext.js"

/** The router pauses before each retry, so together they take a few seconds. */
const retriesMax = 30

/** A client that is still connecting is placed anew if the other node stops or is lost before it answers. */
const retryOf = (follow: ConnectionContext["follow"], connection: Connection, word: RelayedLogin) => {
  const { moved, retryCount = 0 } = word
  if (follow === undefined || moved !== undefined || retryCount >= retriesMax) return undefined
  return () => follow(connection, { ...word, groupId: 0, retryCount: retryCount + 1 })
}

export const passOn = (
  { follow, relay }: { readonly relay: Pick<RelayService, "pass">; readonly follow: ConnectionContext["follow"] },
  connection: Connection,
  home: NodeTarget,
  word: RelayedLogin,
  answered = () => {}
): ConnectionHandler =>
  relay.pass(connection, home, {
    protocol: "mqtt",
    word,
    first: [],
    answered,
    packetSizeAt,
    retry: retryOf(follow, connection, word),
    takeBack: follow && ((login, placed) => follow(connection, login as RelayedLogin, placed))
  })

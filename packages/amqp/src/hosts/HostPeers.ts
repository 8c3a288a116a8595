/**
 * The other shard groups that have queues or clients of a virtual host.
 */
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { ClientCounts } from "../access/ClientCounts.js"

export interface HostPeers {
  /** Present in a mirror. */
  readonly clientCounts?: ClientCounts
  /** This one's group; undefined while there can be no other. */
  group(): number | undefined
  /** How a direct reply reaches a client of that group; undefined: it has none. */
  replyTo(group: number): ((message: AmqpMessage) => void) | undefined
  /** Calls back when the counts of all queues are up to date, as far as their groups answer. */
  refresh?(done: () => void): void
}

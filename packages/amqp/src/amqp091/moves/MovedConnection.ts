/**
 * The state of a connection that has not yet published or consumed, as it goes to another process of the same node.
 */
import type { TopologyVersion } from "@effectmq/schemas/rpc/HostLink"
import type { PortableLogin, RelayedClient } from "../../connections/ConnectionContext.js"

export interface MovedChannel {
  readonly id: number
  readonly hasConfirms: boolean
  readonly prefetch: number
  readonly prefetchShared: number
  readonly lastQueue: string
}

export interface MovedConnection extends RelayedClient, PortableLogin {
  /** Its id in the admin API and in events. */
  readonly id: string
  readonly username: string | undefined
  readonly sinceMs: number
  readonly heartbeatDueMs: number
  readonly channels: ReadonlyArray<MovedChannel>
  /** What the source knows. The target must know as much, so that the client keeps the rights and the objects that it has seen. */
  readonly metadataVersion: number
  readonly topologyVersion: TopologyVersion
}

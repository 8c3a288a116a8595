/**
 * A client that a protocol has let in, as those see it who look after the node.
 */
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import type { UsedRight } from "@effectmq/schemas/admin/UsedRight"

export interface ConnectedClient {
  /** Of its connection: unique while the process lives. */
  readonly id: number
  /** As the client calls itself; several connections may have the same. */
  readonly clientId: string
  /** undefined for an anonymous client. */
  readonly user: string | undefined
  readonly external?: ExternalIdentity | undefined
  readonly address: string
  readonly sinceMs: number
  /** What it has recently read and written. */
  readonly usedRights?: (() => Iterable<UsedRight>) | undefined
  /** Ends the connection in the protocol's way. The client may come back. It is told `reason` if its protocol can carry one. */
  end(reason?: string): void
}

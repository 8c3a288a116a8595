/**
 * What the metadata say about another shard group, and which of those groups can keep this group's wills.
 */
import type { Peer } from "./BrokerNodes.js"
import { everyGroup } from "./wills/PeerWills.js"

export interface KnownGroup {
  readonly groupId: number
  readonly isOffline: boolean
  /** Set while the group is offline. If it has not changed, the group has not been online in between. */
  readonly outage?: string | undefined
  readonly isDedicated: boolean
  /** It runs in this process. */
  readonly isNear: boolean
  /** Whether the loss of one node that takes this group offline takes that group offline too. The default is `never`. */
  readonly failsTogether?: "never" | "sometimes" | "always"
}

export const willKeepersAmong = (known: ReadonlyArray<KnownGroup>): ReadonlyArray<Pick<Peer, "nodeId">> => {
  const online = known.filter(({ isDedicated, isOffline }) => !isOffline && !isDedicated)
  const apart = online.filter(({ failsTogether = "never", isNear }) => !isNear && failsTogether === "never")
  if (apart.length > 0) return apart.map(({ groupId }) => ({ nodeId: groupId }))
  return online.some(({ failsTogether }) => failsTogether === "sometimes") ? [{ nodeId: everyGroup }] : []
}

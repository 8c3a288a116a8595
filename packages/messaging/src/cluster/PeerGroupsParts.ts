/**
 * What `PeerGroups` needs from its shard group, its links and the retained messages.
 */
import type { CarriedPeers } from "@effectmq/schemas/rpc/Handover"
import type { RetainedOwners } from "../SpacePeers.js"
import type { LogPositions } from "./forwarding/LogName.js"
import type { PeerGroup } from "./PeerGroup.js"
import type { NamedTenant } from "./links/PeerMessages.js"
import type { GateParts } from "./PublishGate.js"
import type { Router } from "./routes/Router.js"
import type { TenantPeers } from "./TenantPeers.js"

export interface PeerGroupsParts extends GateParts {
  readonly groupId: number
  /** Identifies this activation. */
  readonly start: string
  /** Set if the previous activation has handed over. */
  readonly carried?: CarriedPeers | undefined
  readonly router: Router
  /** Opens a tenant. `join` follows. */
  readonly open: (tenant: string) => void
  readonly warn: (message: string, fields: Readonly<Record<string, unknown>>) => void
}

/** A link that this group has opened to another. */
export interface OutgoingLink {
  readonly group: PeerGroup
  readonly welcome: LogPositions | undefined
  tell(tenant: NamedTenant, vacantIndex?: number): void
  retire(tenant: string, index: number): void
  checkSynced(): void
  close(reason: string): void
}

export interface GroupRetained {
  /** Every online group has handed over its retained messages. */
  readonly isSettled: boolean
  opened(tenant: TenantPeers): void
  of(tenant: TenantPeers): RetainedOwners | undefined
  forget(tenant: TenantPeers): void
  tick(): void
}

/**
 * Holds a tenant to its quota of connections when several nodes admit clients at the same moment. One broker, the tenant's keeper, grants
 * the connections of all nodes. It needs no state beyond their reports, so another broker can take over at any time.
 *
 * Invariant: a node has at most one claim under way for a tenant, and its reports count that claim as connections.
 */
import type { BrokerNodes } from "@effectmq/messaging/cluster/BrokerNodes"
import type { NodeTarget } from "@effectmq/network/nodes/NodeTransport"
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { ClaimConnections } from "@effectmq/schemas/rpc/UsageRpcs"
import type { TenantAccount } from "@effectmq/security/accounts/core/TenantAccount"
import type { TenantAccounts } from "@effectmq/security/accounts/TenantAccounts"
import type { PeerUsage } from "./PeerUsage.js"

type Claim = typeof ClaimConnections.payloadSchema.Type
type Decided = (isGranted: boolean | undefined) => void

export interface KeeperParts {
  readonly nodes: Pick<BrokerNodes, "keeperOf" | "transport">
  readonly accounts: TenantAccounts
  readonly peers: PeerUsage
  /** Answers undefined if the keeper cannot be reached. */
  ask(keeper: NodeTarget, claim: Claim, answer: (granted: number | undefined) => void): void
  /** The other nodes must learn the account's connections soon. */
  report(account: TenantAccount): void
}

/** A refused claim is made once more after this time, because the end of the client's previous connection may not have been reported yet. */
const secondTryMs = 50

export class ConnectionKeeper {
  private readonly claimsByAccount = new Map<TenantAccount, { claimed: number; readonly waiting: Array<Decided> }>()

  constructor(private readonly parts: KeeperParts) {}

  /** The connections that this node has asked for, and has no answer about yet. */
  claimedBy(account: TenantAccount): number {
    return this.claimsByAccount.get(account)?.claimed ?? 0
  }

  claim(account: TenantAccount, done: Decided): void {
    this.enqueue(account, (isGranted) => {
      if (isGranted === false) systemTime.after(secondTryMs, () => this.enqueue(account, done))
      else done(isGranted)
    })
  }

  /** Answers the claim of another node. */
  grant(nodeId: number, { connections, connectionsMax, tenant, wanted }: Claim): number {
    const { accounts, peers } = this.parts
    const account = accounts.of(tenant)
    peers.setConnections(tenant, nodeId, connections)
    const granted = Math.max(0, Math.min(wanted, connectionsMax - account.connections - account.elsewhere.connections))
    peers.setConnections(tenant, nodeId, connections + granted)
    return granted
  }

  private enqueue(account: TenantAccount, done: Decided): void {
    const underWay = this.claimsByAccount.get(account)
    if (underWay === undefined) this.send(account, [done])
    else underWay.waiting.push(done)
  }

  private send(account: TenantAccount, claimants: ReadonlyArray<Decided>): void {
    const { ask, nodes, report } = this.parts
    const { connections, tenant } = account
    const { connectionsMax = Number.MAX_SAFE_INTEGER } = account.quota()
    const keeper = nodes.keeperOf(tenant)
    if (keeper.nodeId === nodes.transport.nodeId) {
      for (const done of claimants) done(account.connections + account.elsewhere.connections < connectionsMax)
      return
    }
    const underWay = { claimed: claimants.length, waiting: [] as Decided[] }
    this.claimsByAccount.set(account, underWay)
    ask(keeper, { tenant, connections, wanted: claimants.length, connectionsMax }, (granted) => {
      for (const [index, done] of claimants.entries()) done(granted === undefined ? undefined : index < granted)
      // A fiber that was woken here counts its connection only after this callback, and the next claim must include it.
      systemTime.afterTick(() => {
        this.claimsByAccount.delete(account)
        if (underWay.waiting.length > 0) this.send(account, underWay.waiting)
        report(account)
      })
      underWay.claimed = Math.max(0, connections + (granted ?? 0) - account.connections)
    })
  }
}

/**
 * What the other nodes have reported of each tenant. It keeps `elsewhere` of the accounts up to date, and charges their rates.
 *
 * Every node has a bucket with the tenant's whole rate, and takes from it what all nodes have published. So the nodes need no shares, and an
 * excess between two reports becomes a debt on all of them.
 */
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { noGauges, noTotals, type UsageGauges, type UsageTotals } from "@effectmq/schemas/metadata/TenantUsage"
import type { UsageReport } from "@effectmq/schemas/rpc/UsageRpcs"
import type { TenantAccounts } from "@effectmq/security/accounts/TenantAccounts"
import { addGauges } from "./sums.js"

export interface NodeUsage {
  readonly gauges: UsageGauges
  readonly totals: UsageTotals
}

const nothing: ReadonlyMap<number, NodeUsage> = new Map()

export class PeerUsage {
  private readonly byTenant = new Map<string, Map<number, NodeUsage>>()

  constructor(
    private readonly metadata: Pick<MetadataService, "image">,
    private readonly accounts: TenantAccounts
  ) {}

  byNode(tenant: string): ReadonlyMap<number, NodeUsage> {
    return this.byTenant.get(tenant) ?? nothing
  }

  /** Returns false if this node does not know the tenant. */
  take(nodeId: number, { createdAtMs, gauges, takenBytes, takenMessages, tenant, totals }: UsageReport): boolean {
    if (this.metadata.image().tenantsById.get(tenant)?.createdAtMs !== createdAtMs) return false
    this.set(tenant, nodeId, { gauges, totals })
    this.accounts.of(tenant).rate.takeForOthers(systemTime.nowMs(), takenMessages, takenBytes)
    return true
  }

  /** The node has this many connections until its next report. */
  setConnections(tenant: string, nodeId: number, connections: number): void {
    const { gauges = noGauges, totals = noTotals } = this.byNode(tenant).get(nodeId) ?? {}
    this.set(tenant, nodeId, { gauges: { ...gauges, connections }, totals })
  }

  /** The node has started again, and will report all that it has. */
  forgetNode(nodeId: number): void {
    for (const [tenant, byNode] of this.byTenant) if (byNode.delete(nodeId)) this.sum(tenant)
  }

  forgetTenant(tenant: string): void {
    this.byTenant.delete(tenant)
  }

  nodesChanged(): void {
    for (const tenant of this.byTenant.keys()) this.sum(tenant)
  }

  private set(tenant: string, nodeId: number, usage: NodeUsage): void {
    this.byTenant.getOrInsertComputed(tenant, () => new Map()).set(nodeId, usage)
    this.sum(tenant)
  }

  /** The clients and the shard groups of a fenced node move to other nodes, which then report them. */
  private sum(tenant: string): void {
    const { nodesById } = this.metadata.image()
    let sum = noGauges
    for (const [nodeId, { gauges }] of this.byNode(tenant)) {
      const node = nodesById.get(String(nodeId))
      if (node !== undefined && node.fencedAtMs === undefined) sum = addGauges(sum, gauges)
    }
    this.accounts.of(tenant).elsewhere = sum
  }
}

/**
 * Keeps the tenants' totals in the metadata, so that they survive restarts and the loss of a node.
 *
 * Invariant: each node writes only its own totals, and writes them whole. A write that is repeated therefore counts nothing twice.
 */
import type { Controller } from "@effectmq/metadata/Controller"
import * as Definitions from "@effectmq/metadata/Definitions"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import {
  noTotals,
  type SavedUsage,
  savedUsage,
  savedUsageName,
  totalNames,
  type UsageTotals
} from "@effectmq/schemas/metadata/TenantUsage"
import type { TenantAccount } from "@effectmq/security/accounts/core/TenantAccount"
import type { TenantAccounts } from "@effectmq/security/accounts/TenantAccounts"
import * as Arr from "effect/Array"
import * as Effect from "effect/Effect"
import { addTotals } from "./sums.js"

/** A command holds at most a mebibyte. */
const stepsPerCommandMax = 500

type Saved = Definitions.Defined<SavedUsage>

export class SavedTotals {
  private readonly savedByTenant = new Map<string, Map<number, Saved>>()
  /** The totals of this node's earlier runs. They are fixed before this run first replaces them. */
  private readonly earlierByTenant = new Map<string, UsageTotals>()
  private hasSynced = false
  private roundsUntilSave = 0

  constructor(
    private readonly metadata: MetadataService,
    private readonly accounts: TenantAccounts,
    private readonly nodeId: number
  ) {}

  /** Returns how to stop. */
  follow(): () => void {
    return Definitions.follow(this.metadata, savedUsage, (changes) => {
      for (const { after, before } of changes) {
        const { nodeId, tenant } = (after ?? before)?.value ?? {}
        if (nodeId === undefined || tenant === undefined) continue
        const byNode = this.savedByTenant.getOrInsertComputed(tenant, () => new Map())
        if (after === undefined) byNode.delete(nodeId)
        else byNode.set(nodeId, after)
        if (byNode.size === 0) this.savedByTenant.delete(tenant)
      }
    })
  }

  /** What each node has saved for the tenant. */
  byNode(tenant: string): Map<number, UsageTotals> {
    const current = [...(this.savedByTenant.get(tenant)?.values() ?? [])].filter((saved) => this.isCurrent(saved))
    return new Map(current.map(({ value }) => [value.nodeId, value.totals]))
  }

  /** All that this node has counted for the tenant, saved or not. */
  own({ counts, tenant }: Pick<TenantAccount, "counts" | "tenant">): UsageTotals {
    return addTotals(this.earlierByTenant.get(tenant) ?? this.ownSaved(tenant), counts)
  }

  forget(tenant: string): void {
    this.earlierByTenant.delete(tenant)
  }

  /** To be called once a round. After a save of many tenants, it skips rounds, so that the node averages one command a round. */
  isDue(): boolean {
    return --this.roundsUntilSave <= 0
  }

  /** Saves the totals that have changed, and removes those of deleted tenants. It makes no request if there are neither. */
  readonly save: Effect.Effect<void, MetadataError, Controller> = Effect.gen({ self: this }, function* () {
    if (!this.hasSynced && this.accounts.values().some((account) => this.isUnsaved(account))) {
      // The image may lack the last save of the previous run.
      yield* this.metadata.sync
      this.hasSynced = true
    }
    const writes = this.hasSynced ? [...this.writes()] : []
    this.roundsUntilSave = Math.ceil(writes.length / stepsPerCommandMax)
    for (const steps of [writes, [...this.removals()]])
      for (const some of Arr.chunksOf(steps, stepsPerCommandMax)) yield* Definitions.change(defaultTenant, some)
  })

  private *writes(): Generator<Definitions.Step> {
    const { nodeId } = this
    for (const account of this.accounts.values()) {
      const { tenant } = account
      const createdAtMs = this.createdAtMs(tenant)
      if (createdAtMs === undefined || !this.isUnsaved(account)) continue
      this.earlierByTenant.getOrInsert(tenant, this.ownSaved(tenant))
      yield Definitions.put(savedUsage, savedUsageName(tenant, nodeId), {
        tenant,
        createdAtMs,
        nodeId,
        totals: this.own(account)
      })
    }
  }

  private *removals(): Generator<Definitions.Step> {
    for (const byNode of this.savedByTenant.values())
      for (const saved of byNode.values())
        if (!this.isCurrent(saved)) yield Definitions.remove(savedUsage, saved.name, saved.revision)
  }

  private isUnsaved(account: TenantAccount): boolean {
    const [own, saved] = [this.own(account), this.ownSaved(account.tenant)]
    return totalNames.some((name) => own[name] !== saved[name])
  }

  private ownSaved(tenant: string): UsageTotals {
    const saved = this.savedByTenant.get(tenant)?.get(this.nodeId)
    return saved !== undefined && this.isCurrent(saved) ? saved.value.totals : noTotals
  }

  private isCurrent({ value }: Saved): boolean {
    return value.createdAtMs === this.createdAtMs(value.tenant)
  }

  private createdAtMs(tenant: string): number | undefined {
    return this.metadata.image().tenantsById.get(tenant)?.createdAtMs
  }
}

/**
 * Measures what each tenant stores on this node, and how fast it publishes here.
 */
import type { MessagingService } from "@effectmq/messaging/Messaging"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { UsageGauges } from "@effectmq/schemas/metadata/TenantUsage"
import type { TenantAccount } from "@effectmq/security/accounts/core/TenantAccount"
import type { TenantAccounts } from "@effectmq/security/accounts/TenantAccounts"
import type { ShardEnginesService } from "@effectmq/storage/ShardEngines"

export interface GaugeSources {
  readonly accounts: TenantAccounts
  readonly metadata: Pick<MetadataService, "image">
  readonly messaging: Pick<MessagingService, "spaces">
  /** Those of each shard group that is active on this node. */
  engines(): ReadonlyArray<ShardEnginesService>
}

interface Sample {
  readonly messagesIn: number
  readonly bytesIn: number
  readonly messagesPerSecond: number
  readonly bytesPerSecond: number
}

/** A node with many shards measures all tenants less often, so that it reads about this many sizes in a round. */
const sizesPerRound = 2000

export class OwnGauges {
  private readonly samples = new WeakMap<TenantAccount, Sample>()
  private roundsUntilAll = 0
  private sampledAtMs = performance.now()

  constructor(private readonly sources: GaugeSources) {}

  of(account: TenantAccount): UsageGauges {
    const { connections, storedBytes, subscriptions } = account
    const sample = this.samples.get(account)
    const [publishMessagesPerSecond, publishBytesPerSecond] = [sample?.messagesPerSecond ?? 0, sample?.bytesPerSecond ?? 0]
    return { connections, subscriptions, storedBytes, publishMessagesPerSecond, publishBytesPerSecond }
  }

  /** One round, in steps. A tenant with a quota for stored bytes is measured in every round. */
  *measure(): Generator<void> {
    const { accounts, engines, messaging, metadata } = this.sources
    const [sinceMs, nowMs] = [this.sampledAtMs, performance.now()]
    this.sampledAtMs = nowMs
    for (const account of accounts.values()) yield this.sampleRates(account, sinceMs, nowMs)

    const isAllDue = --this.roundsUntilAll <= 0
    // The shards of retained and delayed messages shrink only when they are compacted, so the messages themselves are counted.
    const spacesByTenant = Map.groupBy(messaging.spaces(), ({ tenant }) => tenant)
    let sizeCount = 0
    for (const { quota, tenant } of metadata.image().tenantsById.values()) {
      if (!isAllDue && quota.storedBytesMax === undefined) continue
      let bytes = 0
      for (const { delayed, retained } of spacesByTenant.get(tenant) ?? []) bytes += retained.bytes + delayed.bytes
      for (const ofGroup of engines()) {
        for (const sizeBytes of ofGroup.messageSizesOf?.(tenant) ?? []) {
          bytes += sizeBytes
          sizeCount++
          yield
        }
      }
      const account = bytes === 0 ? accounts.get(tenant) : accounts.of(tenant)
      account?.measured(Math.round(bytes))
      sizeCount++
      yield
    }
    if (isAllDue) this.roundsUntilAll = Math.ceil(sizeCount / sizesPerRound)
  }

  private sampleRates(account: TenantAccount, sinceMs: number, atMs: number): void {
    const { bytesIn, messagesIn } = account.counts
    const before = this.samples.get(account)
    if (messagesIn === (before?.messagesIn ?? 0) && (before?.bytesPerSecond ?? 0) + (before?.messagesPerSecond ?? 0) === 0) return
    const perSecond = (added: number) => Math.max(0, Math.round((added * 1000) / Math.max(1, atMs - sinceMs)))
    const messagesPerSecond = perSecond(messagesIn - (before?.messagesIn ?? 0))
    this.samples.set(account, {
      messagesIn,
      bytesIn,
      messagesPerSecond,
      bytesPerSecond: perSecond(bytesIn - (before?.bytesIn ?? 0))
    })
  }
}

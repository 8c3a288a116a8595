/**
 * Holds a mirror to the quotas of its tenant. Copied records count as publishes. A mirror cannot leave a record out, so it waits instead.
 */
import { systemTime } from "@effectmq/runtime/clock/Time"
import { batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import { storageFull, type TenantAccount } from "@effectmq/security/accounts/core/TenantAccount"

export class MirrorQuota {
  /** The mean size of the records that were copied last. Until there are any, they are taken to be small. */
  private recordBytes = 16
  /** When the debt is paid that the mirror found first after its last copy. It is on the monotonic clock. */
  private turnAtMs: number | undefined

  /** `account` returns undefined in a composition without quotas. */
  constructor(private readonly account: () => TenantAccount | undefined) {}

  /**
   * How long the tenant's rates forbid another fetch. The mirror does not wait for publishes that arrive after it, because busy publishers
   * keep a rate in debt for ever, and the source would delete records before they are copied.
   */
  waitMs(): number {
    const debtMs = this.account()?.rate.take(systemTime.nowMs(), 0, 0) ?? 0
    if (debtMs === 0) return 0
    const nowMs = systemTime.uptimeMs()
    this.turnAtMs ??= nowMs + debtMs
    return Math.min(debtMs, Math.max(0, this.turnAtMs - nowMs))
  }

  /** About one second of the tenant's rates. A larger response would hold up the tenant's other publishers for longer. */
  fetchBytesMax(): number {
    const { bytesPerSecond = 0, messagesPerSecond = 0 } = this.account()?.rate.limits ?? {}
    return Math.min(...[bytesPerSecond, messagesPerSecond * this.recordBytes].filter((bytes) => bytes > 0))
  }

  /** Returns the reason if the tenant may store nothing more. The mirror only waits, so no refused publish is counted. */
  refusal(): string | undefined {
    return this.account()?.isStorageFull === true ? storageFull : undefined
  }

  copied(batches: ReadonlyArray<Uint8Array>): void {
    const account = this.account()
    const count = batches.reduce((sum, batch) => sum + batchRecordCount(batch), 0)
    if (account === undefined || count === 0) return
    const bytes = batches.reduce((sum, { length }) => sum + length, 0)
    this.recordBytes = bytes / count
    this.turnAtMs = undefined
    account.received(count, bytes)
    account.stored(bytes)
    if (account.rate.take(systemTime.nowMs(), count, bytes) > 0) account.counts.throttledPublishes += count
  }
}

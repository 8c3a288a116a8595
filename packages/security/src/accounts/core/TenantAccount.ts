/**
 * What one tenant uses on this node, in all protocols together, and whether its quotas allow more.
 *
 * Invariants
 * - No check waits for another node. The other nodes' usage is in `elsewhere`, which their reports keep up to date.
 * - A check that refuses also counts the refusal.
 */
import type { TenantQuota } from "@effectmq/schemas/metadata/Tenant"
import { noGauges, noTotals, type UsageGauges, type UsageTotals } from "@effectmq/schemas/metadata/TenantUsage"
import type { RateLimiter } from "../../rates/core/RateLimiter.js"

/** A part that counts its own clients, as the MQTT sessions of a shard group do. */
export interface ClientCount {
  connections(): number
  subscriptions(): number
}

/** The other nodes, as far as connections need them. */
export interface ConnectionClaims {
  /** Answers undefined if the cluster cannot be asked. */
  claim(account: TenantAccount, done: (isGranted: boolean | undefined) => void): void
  connectionsChanged(account: TenantAccount): void
}

export interface AccountParts {
  readonly tenant: string
  /** One for all clients of the tenant. */
  readonly rate: RateLimiter
  readonly quota: () => TenantQuota
  /** Returns undefined while this node decides alone. */
  readonly claims: () => ConnectionClaims | undefined
}

export const storageFull = "the tenant has no room for more stored messages: see its quota storedBytesMax"

export const messageTooLarge = (bytesMax: number | undefined): string =>
  `the tenant's messages have at most ${bytesMax} bytes: see its quota messageBytesMax`

export class TenantAccount {
  readonly tenant: string
  readonly rate: RateLimiter
  readonly quota: () => TenantQuota
  /** Since this node started, or the tenant was created. */
  readonly counts: Record<keyof UsageTotals, number> = { ...noTotals }
  readonly clientCounts = new Set<ClientCount>()
  /** The sums of the other live nodes. */
  elsewhere: UsageGauges = noGauges
  /** On this node, as last measured. */
  storedBytes = 0
  /** The bytes that were accepted for storage since that measurement. */
  private unmeasuredBytes = 0
  private loginCount = 0
  private readonly claims: AccountParts["claims"]

  constructor({ claims, quota, rate, tenant }: AccountParts) {
    this.tenant = tenant
    this.rate = rate
    this.quota = quota
    this.claims = claims
  }

  /** On this node. */
  get connections(): number {
    let count = this.loginCount
    for (const part of this.clientCounts) count += part.connections()
    return count
  }

  /** On this node. */
  get subscriptions(): number {
    let count = 0
    for (const part of this.clientCounts) count += part.subscriptions()
    return count
  }

  /** Counts connections that no `ClientCount` has. */
  addConnections(count: number): void {
    this.loginCount += count
    this.connectionsChanged()
  }

  connectionsChanged(): void {
    if (this.quota().connectionsMax !== undefined) this.claims()?.connectionsChanged(this)
  }

  /**
   * Asks the cluster for one more connection, so that nodes which admit clients at the same moment stay within the quota. It answers undefined,
   * perhaps at once, if this node decides alone. Pass the answer to `refusesConnection`, and count the connection in the same turn.
   */
  claimConnection(done: (isGranted: boolean | undefined) => void): void {
    const claims = this.quota().connectionsMax === undefined ? undefined : this.claims()
    if (claims === undefined) done(undefined)
    else claims.claim(this, done)
  }

  refusesConnection(isGranted: boolean | undefined, max = this.quota().connectionsMax): boolean {
    if (max === undefined) return false
    // A grant is based on newer figures than `elsewhere`.
    const isRefused = isGranted === false || this.connections + (isGranted === true ? 0 : this.elsewhere.connections) >= max
    if (isRefused) this.counts.refusedConnections++
    return isRefused
  }

  refusesSubscription(): boolean {
    const { subscriptionsMax } = this.quota()
    const isRefused = subscriptionsMax !== undefined && this.subscriptions + this.elsewhere.subscriptions >= subscriptionsMax
    if (isRefused) this.counts.refusedSubscriptions++
    return isRefused
  }

  /** Returns the reason if a payload of this size is refused. */
  sizeRefusal(payloadBytes: number): string | undefined {
    const { messageBytesMax } = this.quota()
    if (messageBytesMax === undefined || payloadBytes <= messageBytesMax) return undefined
    this.counts.refusedPublishes++
    return messageTooLarge(messageBytesMax)
  }

  get isStorageFull(): boolean {
    const { storedBytesMax = Number.POSITIVE_INFINITY } = this.quota()
    return this.storedBytes + this.unmeasuredBytes + this.elsewhere.storedBytes >= storedBytesMax
  }

  /** Returns the reason if the tenant may store nothing more. Otherwise `addedBytes` count as stored until the next measurement. */
  storageRefusal(addedBytes: number): string | undefined {
    if (this.quota().storedBytesMax === undefined) return undefined
    if (!this.isStorageFull) {
      this.stored(addedBytes)
      return undefined
    }
    this.counts.refusedPublishes++
    return storageFull
  }

  /** These bytes count as stored until the next measurement. */
  stored(addedBytes: number): void {
    this.unmeasuredBytes += addedBytes
  }

  measured(storedBytes: number): void {
    this.storedBytes = storedBytes
    this.unmeasuredBytes = 0
  }

  /**
   * Takes one message from the tenant's rates, and returns the milliseconds that it must wait before it is published. Messages therefore pass
   * in the order of their arrival. A message does not wait for its own bytes, because one above the rate of a second would always wait.
   */
  reserve(nowMs: number, payloadBytes: number): number {
    const { rate } = this
    if (rate.unlimited) return 0
    const waitMs = rate.take(nowMs, 1, 0)
    rate.take(nowMs, 0, payloadBytes)
    if (waitMs > 0) this.counts.throttledPublishes++
    return waitMs
  }

  received(messages: number, bytes: number): void {
    this.counts.messagesIn += messages
    this.counts.bytesIn += bytes
  }

  sent(messages: number, bytes: number): void {
    this.counts.messagesOut += messages
    this.counts.bytesOut += bytes
  }

  /** The name now belongs to another tenant, or to none. Connections are still counted until they close. */
  reset(): void {
    Object.assign(this.counts, noTotals)
    this.elsewhere = noGauges
    this.measured(0)
  }
}

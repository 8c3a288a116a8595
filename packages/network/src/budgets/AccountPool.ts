/**
 * Bounds the memory that clients make a node hold: unfinished requests, decompressed data and unsent answers.
 *
 * While there is room, any account may take any amount. When there is none, the largest holder pays: first a tenant that holds more than the
 * requester's would, then an account of the same tenant that holds more than the requester would. If there is neither, the request is refused.
 */
import { Allowance } from "@effectmq/runtime/memory/Allowance"
import type { TenantSource } from "@effectmq/runtime/memory/TenantMemory"

/** The owner of accounts: a connection. */
export interface MemoryHolder {
  readonly tenant: string
  /** One of its accounts was closed to make room. Called inside another holder's `take`. */
  evicted(): void
}

/** An account is never refused this much, so small requests pass whatever others hold. */
export const guaranteedBytes = 4096

export const defaultMemoryBytesMax = 256 * 1024 * 1024

const answerBytesMin = 512 * 1024

interface TenantUsage {
  bytes: number
  largest: MemoryAccount
}

export class AccountPool {
  /** Refusals and evictions since start. */
  shortages = 0
  /** The accounts that hold more than is guaranteed. */
  private readonly large = new Set<MemoryAccount>()

  /** Everything that the accounts hold is taken from `allowance`. `answers` lowers what `freeBytes` offers. */
  constructor(
    readonly bytesMax: () => number,
    private readonly allowance = new Allowance(bytesMax),
    private readonly answers?: Allowance
  ) {}

  get bytes(): number {
    return this.allowance.bytes
  }

  /** What can be taken without evicting anybody. An answer never has to be so short that consumers cannot catch up. */
  get freeBytes(): number {
    const { answers, bytes } = this
    const freeBytes = this.bytesMax() - bytes
    return answers === undefined ? freeBytes : Math.min(freeBytes, Math.max(answers.bytesMax - bytes, answerBytesMin))
  }

  /** Reports what each tenant's connections hold beyond their guarantee. */
  readonly countTenants: TenantSource = (add) => {
    for (const { bytes, holder } of this.large) if (holder !== undefined && holder.tenant !== "") add(holder.tenant, bytes)
  }

  /** Evicts larger holders until `requester` can take `bytes`; false if it cannot. For `MemoryAccount`. */
  makeRoom(requester: MemoryAccount, bytes: number): boolean {
    const bytesMax = this.bytesMax()
    while (this.bytes + bytes > bytesMax) {
      this.shortages++
      const victim = requester.bytes + bytes > bytesMax ? undefined : this.victimFor(requester, bytes)
      if (victim === undefined) return false
      victim.close()
      victim.holder?.evicted()
    }
    return true
  }

  /** The account's balance has changed by `bytes`. For `MemoryAccount`. */
  record(account: MemoryAccount, bytes: number): void {
    this.allowance.change(bytes)
    if (account.bytes > guaranteedBytes) this.large.add(account)
    else if (account.bytes - bytes > guaranteedBytes) this.large.delete(account)
  }

  private victimFor(requester: MemoryAccount, bytes: number): MemoryAccount | undefined {
    const usageByTenant = new Map<string | undefined, TenantUsage>()
    let top: TenantUsage | undefined
    for (const account of this.large) {
      if (account.holder === undefined) continue
      const usage = usageByTenant.get(account.holder.tenant) ?? { bytes: 0, largest: account }
      usageByTenant.set(account.holder.tenant, usage)
      usage.bytes += account.bytes
      if (account.bytes > usage.largest.bytes) usage.largest = account
      if (top === undefined || usage.bytes > top.bytes) top = usage
    }
    const own = usageByTenant.get(requester.holder?.tenant)
    if (top !== undefined && top.bytes > (own?.bytes ?? 0) + bytes) return top.largest
    if (own === undefined || own.largest.holder === requester.holder) return undefined
    return own.largest.bytes > requester.bytes + bytes ? own.largest : undefined
  }
}

/** What one holder has taken. It counts against each of its pools: the node's, and perhaps a protocol's own limit. */
export class MemoryAccount {
  bytes = 0
  private isClosed = false

  /** An account without a holder is never evicted. */
  constructor(
    private readonly pools: ReadonlyArray<AccountPool>,
    readonly holder?: MemoryHolder
  ) {}

  /** What can be taken without evicting anybody: the size for an answer that may be smaller than was asked for. */
  get freeBytes(): number {
    let free = Number.POSITIVE_INFINITY
    for (const pool of this.pools) free = Math.min(free, pool.freeBytes)
    return Math.max(0, free)
  }

  /** Call before allocating. False, with nothing taken, if there is no room. */
  take(bytes: number): boolean {
    if (this.isClosed) return false
    if (this.bytes + bytes > guaranteedBytes) {
      for (const pool of this.pools) if (!pool.makeRoom(this, bytes)) return false
    }
    this.add(bytes)
    return true
  }

  /** Harmless after `close`. */
  give(bytes: number): void {
    const given = Math.min(bytes, this.bytes)
    // Adding -0 would make V8 keep the balance of every account as a boxed double.
    if (given !== 0) this.add(-given)
  }

  /** Gives everything back and refuses from now on. */
  close(): void {
    this.give(this.bytes)
    this.isClosed = true
  }

  private add(bytes: number): void {
    this.bytes += bytes
    for (const pool of this.pools) pool.record(this, bytes)
  }
}

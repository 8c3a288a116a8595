/**
 * The accounts of all tenants on this node. Each is created on first use.
 */
import type { TenantMap } from "@effectmq/metadata/views/TenantMap"
import type { TenantQuota } from "@effectmq/schemas/metadata/Tenant"
import type { RateLimiter } from "../rates/core/RateLimiter.js"
import { type ConnectionClaims, TenantAccount } from "./core/TenantAccount.js"

export interface AccountLimits {
  /** Returns a function that gives the tenant's current quota. It is called for every message. */
  quotaOf(tenant: string): () => TenantQuota
  rate(tenant: string): RateLimiter
}

export class TenantAccounts {
  /** Set while the nodes of a cluster exchange their usage. */
  claims: ConnectionClaims | undefined = undefined

  constructor(
    private readonly limits: AccountLimits,
    private readonly byTenant: TenantMap<TenantAccount> = new Map()
  ) {}

  of(tenant: string): TenantAccount {
    return this.byTenant.get(tenant) ?? this.create(tenant)
  }

  /** Returns undefined if the tenant has not been used on this node. */
  get(tenant: string): TenantAccount | undefined {
    return this.byTenant.get(tenant)
  }

  *values(): Generator<TenantAccount> {
    for (const [, account] of this.byTenant.entries()) yield account
  }

  private create(tenant: string): TenantAccount {
    const { limits } = this
    const account = new TenantAccount({
      tenant,
      rate: limits.rate(tenant),
      quota: limits.quotaOf(tenant),
      claims: () => this.claims
    })
    this.byTenant.set(tenant, account)
    return account
  }
}

/**
 * The port that says what a tenant may use. Adapters: `layer` (quotas in metadata over defaults), `layerNone`, `fixed` for the same for all.
 */
import { Metadata } from "@effectmq/metadata/Metadata"
import { makeTenantMap, type TenantMap } from "@effectmq/metadata/views/TenantMap"
import { liveOf, type Options } from "@effectmq/schemas/config/Live"
import type { TenantQuota } from "@effectmq/schemas/metadata/Tenant"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type { TenantAccount } from "./accounts/core/TenantAccount.js"
import { TenantAccounts } from "./accounts/TenantAccounts.js"
import { asBuiltIn } from "./guards/PartGuard.js"
import { RateLimiter, type RateLimits } from "./rates/core/RateLimiter.js"

export interface TenantQuotasService {
  /** As it is now; without any field where nothing is limited. */
  quota(tenant: string): TenantQuota
  /** One for all clients of the tenant: the same object every time, which follows later changes by itself. */
  rate(tenant: string): RateLimiter
  /** The current limits of each single client. MQTT takes them from its option `clientRate`. */
  readonly clientLimits?: () => RateLimits
  /** What the tenants use, in all protocols together. A part of your own needs none. */
  readonly accounts?: TenantAccounts
}

export class TenantQuotas extends Context.Service<TenantQuotas, TenantQuotasService>()("@effectmq/security/TenantQuotas") {}

const noQuota: TenantQuota = {}

/** New accounts, which follow the quotas and rates of the service. */
export const makeAccounts = (quotas: Pick<TenantQuotasService, "quota" | "rate">): TenantAccounts =>
  new TenantAccounts({ quotaOf: (tenant) => () => quotas.quota(tenant), rate: (tenant) => quotas.rate(tenant) })

/** If the service has no accounts, the caller gets its own. */
export const accountsOf = (quotas: TenantQuotasService): TenantAccounts => quotas.accounts ?? makeAccounts(quotas)

/** For the parts that also run in a composition without quotas, where this gives undefined. */
export const sharedAccounts: Effect.Effect<TenantAccounts | undefined> = Effect.map(
  Effect.serviceOption(TenantQuotas),
  (quotas) => Option.getOrUndefined(quotas)?.accounts
)

/** Returns a function that creates each tenant's limiter on first use. */
const limiters =
  (byTenant: TenantMap<RateLimiter>, limitsOf: (tenant: string) => RateLimits) =>
  (tenant: string): RateLimiter => {
    let limiter = byTenant.get(tenant)
    if (limiter === undefined) {
      limiter = new RateLimiter(limitsOf(tenant))
      byTenant.set(tenant, limiter)
    }
    return limiter
  }

/** No quota but these rates, for every tenant. */
export const fixed = (defaults: RateLimits = {}): TenantQuotasService => ({
  quota: () => noQuota,
  rate: limiters(new Map(), () => defaults)
})

/** `loginPorts` recognizes this object and skips the accounting. */
export const none: TenantQuotasService = fixed()

/** No quotas. MQTT's options `tenantRate` and `clientRate` still apply. */
export const layerNone: Layer.Layer<TenantQuotas> = Layer.succeed(TenantQuotas, none)

/** A rate in a tenant's quota overrides `defaultRates`, even if it is higher. */
export const layer = (
  defaultRates: Options<RateLimits> = {},
  clientRates: Options<RateLimits> = {}
): Layer.Layer<TenantQuotas, never, Metadata> =>
  Layer.effect(
    TenantQuotas,
    Effect.gen(function* () {
      const metadata = yield* Metadata
      const defaults = liveOf(defaultRates)
      const quota = (tenant: string) => metadata.image().tenantsById.get(tenant)?.quota ?? noQuota
      const limitsOf = (tenant: string): RateLimits => {
        const { publishMessagesPerSecondMax, publishBytesPerSecondMax } = quota(tenant)
        return {
          messagesPerSecond: publishMessagesPerSecondMax ?? defaults.current.messagesPerSecond,
          bytesPerSecond: publishBytesPerSecondMax ?? defaults.current.bytesPerSecond
        }
      }
      const byTenant = yield* makeTenantMap<RateLimiter>(metadata)
      const rate = limiters(byTenant, limitsOf)
      const configureAll = () => {
        for (const [tenant, limiter] of byTenant.entries()) limiter.configure(limitsOf(tenant))
      }
      let changeCount = 0
      const stopFollowing = metadata.onChange((delta) => {
        if (delta.before.tenantsById === delta.after.tenantsById) return
        changeCount++
        configureAll()
      })
      const stopListening = defaults.onChange(configureAll)
      yield* Effect.addFinalizer(() =>
        Effect.sync(() => {
          stopFollowing()
          stopListening()
        })
      )
      const ofClients = liveOf(clientRates)
      /** Every message asks, so the answer is kept until the tenants change. */
      const quotaOf = (tenant: string) => {
        let [known, knownAt] = [quota(tenant), changeCount]
        return () => {
          if (knownAt === changeCount) return known
          knownAt = changeCount
          return (known = quota(tenant))
        }
      }
      const accounts = new TenantAccounts({ quotaOf, rate }, yield* makeTenantMap<TenantAccount>(metadata))
      return asBuiltIn<TenantQuotasService>({ quota, rate, clientLimits: () => ofClients.current, accounts })
    })
  )

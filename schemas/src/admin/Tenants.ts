/**
 * `/api/v1/tenants`: `GET` lists, `GET`, `PUT` (makes or changes) and `DELETE /<name>`.
 */
import * as Schema from "effect/Schema"
import { defaultQueueType, TenantQuota } from "../metadata/Tenant.js"
import { UsageGauges, UsageTotals } from "../metadata/TenantUsage.js"

/** An absent limit is none. */
export const TenantSummary = Schema.Struct({
  name: Schema.String,
  ...TenantQuota.fields,
  defaultQueueType,
  createdAtMs: Schema.Number
})
export type TenantSummary = typeof TenantSummary.Type

export const TenantList = Schema.Array(TenantSummary)

/** Of the whole cluster. The totals count from `sinceMs`, when the tenant was created. `limits` include the configured rates. */
export const TenantUsage = Schema.Struct({
  tenant: Schema.String,
  sinceMs: Schema.Number,
  ...UsageGauges.fields,
  ...UsageTotals.fields,
  limits: TenantQuota
})
export type TenantUsage = typeof TenantUsage.Type

export const TenantUsageList = Schema.Array(TenantUsage)

const limit = Schema.optional(Schema.NullOr(Schema.Int))

/** An absent field stays as it is; null takes a limit away. */
export const PutTenantBody = Schema.Struct({
  connectionsMax: limit,
  subscriptionsMax: limit,
  publishMessagesPerSecondMax: limit,
  publishBytesPerSecondMax: limit,
  storedBytesMax: limit,
  messageBytesMax: limit,
  defaultQueueType
})
export type PutTenantBody = typeof PutTenantBody.Type

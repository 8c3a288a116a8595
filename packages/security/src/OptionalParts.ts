/**
 * The parts that a broker can do without: tenants, quotas, alarms, the audit log, and the recent errors and changes that the admin API shows.
 * A composition says so with `layerNone`, or with the `layerNone` of a single part.
 */
import * as Alarms from "@effectmq/metrics/Alarms"
import * as Layer from "effect/Layer"
import type { Audit } from "./Audit.js"
import * as AuditLog from "./AuditLog.js"
import * as RecentChanges from "./RecentChanges.js"
import * as RecentErrors from "./RecentErrors.js"
import * as Tenancy from "./Tenancy.js"
import * as TenantQuotas from "./TenantQuotas.js"

export type OptionalParts =
  Tenancy.Tenancy | TenantQuotas.TenantQuotas | Alarms.Alarms | Audit | RecentErrors.RecentErrors | RecentChanges.RecentChanges

/** Provides the empty version of every optional part. To use a part, provide it above this Layer, because the nearest one wins. */
export const layerNone: Layer.Layer<OptionalParts> = Layer.mergeAll(
  Tenancy.layerNone,
  TenantQuotas.layerNone,
  Alarms.layerNone,
  AuditLog.layerNone,
  RecentErrors.layerNone,
  RecentChanges.layerNone
)

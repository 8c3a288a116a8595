/**
 * A tenant itself, with its quotas and its default queue type. The quotas are those of `TenantQuota`, whatever it has.
 */
import * as Struct from "effect/Struct"
import type { TenantSummary } from "../../admin/Tenants.js"
import { TenantQuota } from "../../metadata/Tenant.js"
import type { TenantEntry } from "../ClusterFile.js"
import { differenceText, type Step, type TenantScope } from "../Kind.js"

const quotaNames = Struct.keys(TenantQuota.fields)

export const tenantSettingsOf = (tenant: TenantSummary) => ({
  quotas: Struct.pick(tenant, quotaNames),
  defaultQueueType: tenant.defaultQueueType
})

export const planTenantSettings = (
  { admin, query: { tenant } }: TenantScope,
  entry: TenantEntry,
  present: TenantSummary | undefined
): ReadonlyArray<Step> => {
  const subject = { tenant, kind: "tenant", name: tenant }
  const put = (quotas: TenantQuota | undefined, defaultQueueType?: TenantEntry["defaultQueueType"]) => {
    const limits = quotas && Object.fromEntries(quotaNames.map((name) => [name, quotas[name] ?? null]))
    return () => admin("PUT /tenants/:name", { params: { name: tenant }, body: { ...limits, defaultQueueType } })
  }
  const run = put(entry.quotas, entry.defaultQueueType)
  if (present === undefined) return [{ ...subject, action: "create", turn: "first", run }]
  const { defaultQueueType = "classic", quotas } = tenantSettingsOf(present)
  const details = differenceText(
    { ...quotas, defaultQueueType },
    { ...(entry.quotas ?? quotas), defaultQueueType: entry.defaultQueueType ?? defaultQueueType }
  )
  const steps: Array<Step> = details === undefined ? [] : [{ ...subject, action: "change", details, run }]
  const unlisted = entry.quotas === undefined ? quotaNames.filter((name) => quotas[name] !== undefined) : []
  if (unlisted.length > 0) steps.push({ tenant, action: "remove", kind: "quotas", name: unlisted.join(", "), run: put({}) })
  return steps
}

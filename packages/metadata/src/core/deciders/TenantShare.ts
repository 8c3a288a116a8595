/**
 * How tenants share a table: it has room for twice what one tenant may have, and no tenant may hold more than is still free. So a tenant that
 * takes all it can leaves as much for the others, and the table stays bounded.
 */
import { LimitReached } from "@effectmq/schemas/metadata/MetadataError"
import { type ConfiguredLimits, limitInForce, settingByLimit } from "../ConfiguredLimits.js"
import type { Table } from "../image/Table.js"

/** The most that a tenant may hold while all others hold so much. */
export const shareOf = (tenantMax: number, ofOthers: number): number => Math.max(0, tenantMax - Math.floor(ofOthers / 2))

/** What a command does to a table. */
export interface TableGrowth {
  /** Of the tenant's entries. */
  readonly own: number
  readonly others?: number
}

/** undefined: the table may grow so; by default, by one entry of the tenant. */
export const shareReached = (
  what: string,
  tenantMax: number,
  table: Table<unknown>,
  tenant: string,
  { others = 0, own }: TableGrowth = { own: 1 },
  setting?: string
): LimitReached | undefined => {
  const held = table.sizeOf(tenant)
  const max = shareOf(tenantMax, table.size - held + others)
  return held + own <= max ? undefined : new LimitReached({ what: `${what} in a tenant`, max, setting })
}

/** This is `shareReached` for a limit that is a setting, which the refusal then names. */
export const configuredShareReached = (
  configured: ConfiguredLimits | undefined,
  limit: keyof ConfiguredLimits,
  {
    growth,
    table,
    tenant,
    what
  }: { readonly what: string; readonly table: Table<unknown>; readonly tenant: string; readonly growth?: TableGrowth | undefined }
): LimitReached | undefined => shareReached(what, limitInForce(limit, configured), table, tenant, growth, settingByLimit[limit])

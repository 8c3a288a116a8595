/**
 * How tenants share a table: it has room for twice what one tenant may have, and no tenant may hold more than is still free. So a tenant that
 * takes all it can leaves as much for the others, and the table stays bounded.
 */
import { LimitReached } from "@effectmq/schemas/errors/MetadataError"
import type { Table } from "./Table.js"

/** undefined: the tenant may add one. */
export const shareReached = (
  what: string,
  tenantMax: number,
  table: Table<unknown>,
  tenant: string
): LimitReached | undefined => {
  const held = table.sizeOf(tenant)
  return held < 2 * tenantMax - table.size ? undefined : new LimitReached({ what: `${what} in a tenant`, max: held })
}

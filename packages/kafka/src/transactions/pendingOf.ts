/**
 * The deletion of a group or of its offsets also deletes the offsets that open transactions have committed for it, as in Kafka. They would
 * otherwise come back when those transactions commit.
 */
import type { PendingOffsets } from "./PendingOffsets.js"
import type { TransactionsService } from "./Transactions.js"

/** The pending offsets, if the group has any. */
export const pendingOf = (
  transactions: TransactionsService,
  tenant: string,
  groupId: string
): PendingOffsets | "loading" | undefined => {
  const host = transactions.hostOf(tenant, groupId)
  if (host?.isLoading(tenant) === true) return "loading"
  const pending = host?.openByTenant.get(tenant)?.pending
  return pending?.hasGroup(groupId) === true ? pending : undefined
}

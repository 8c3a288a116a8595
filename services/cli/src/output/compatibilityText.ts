/**
 * Describes a compatibility level, for `cluster compatibility` and `doctor`.
 */
import type { CompatibilityStatus, MigrationNote, PendingChange } from "@effectmq/schemas/admin/Compatibility"
import { defaultTenant } from "@effectmq/schemas/Ids"

export const levelText = ({ level, newestLevel }: CompatibilityStatus): string =>
  level >= newestLevel
    ? `The compatibility level is ${level}, and no change is pending.`
    : `The compatibility level is ${level} of ${newestLevel}. effectmq cluster compatibility raise would make these changes:`

export const changeText = ({ description, level }: PendingChange): string => `Level ${level}: ${description}`

export const noteText = ({ tenant, text }: MigrationNote): string =>
  tenant === defaultTenant ? text : `In the tenant ${tenant}: ${text}`

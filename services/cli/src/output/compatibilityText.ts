/**
 * Describes a compatibility level and its pending changes, for `cluster compatibility` and `doctor`.
 */
import type { ChangedDefault, CompatibilityStatus, PendingChange } from "@effectmq/schemas/admin/Compatibility"

export const levelText = ({ level, newestLevel }: CompatibilityStatus): string =>
  level >= newestLevel
    ? `The compatibility level is ${level}, and no change is pending.`
    : `The compatibility level is ${level} of ${newestLevel}. effectmq cluster compatibility raise would make these changes:`

const defaultText = ({ after, before, isConfigured, key, needsRestart }: ChangedDefault): string => {
  const change = `The default of ${key} changes from ${JSON.stringify(before)} to ${JSON.stringify(after)}`
  if (isConfigured) return `${change}, but this node keeps its configured value.`
  return needsRestart ? `${change} at the next start of each node.` : `${change}.`
}

export const changeText = ({ defaults, description, level }: PendingChange): string =>
  [`Level ${level}: ${description}`, ...defaults.map(defaultText)].join(" ")

/**
 * Deletes a consumer group together with the offsets that open transactions have committed for it.
 */
import type { GroupCoordinator } from "./GroupCoordinator.js"
import { afterWrites } from "./afterWrites.js"
import type { Written } from "./CoordinatorLog.js"
import type { PendingOffsets } from "../transactions/PendingOffsets.js"

/** Returns the reason for a refusal; otherwise `done` follows. A group that has only pending offsets counts as existing. */
export const removeGroup = (
  groups: Pick<GroupCoordinator, "remove">,
  pending: PendingOffsets | undefined,
  groupId: string,
  done: Written
): ReturnType<GroupCoordinator["remove"]> => {
  if (pending === undefined) return groups.remove(groupId, done)
  const written = afterWrites(2, done)
  const problem = groups.remove(groupId, written)
  if (problem === "groupIdNotFound") written(undefined)
  else if (problem !== undefined) return problem
  pending.remove(groupId, undefined, written)
  return undefined
}

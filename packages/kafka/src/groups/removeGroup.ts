/**
 * Deletes a consumer group together with the offsets that open transactions have committed for it.
 */
import type { GroupCoordinator } from "./GroupCoordinator.js"
import { afterWrites } from "./afterWrites.js"
import type { Written } from "./CoordinatorLog.js"

/** The offsets that open transactions have committed. Without `places`, all offsets of the group are removed. */
export interface PendingGroupOffsets {
  remove(groupId: string, places: undefined, done: Written): void
}

/** Returns the reason for a refusal; otherwise `done` follows. A group that has only pending offsets counts as existing. */
export const removeGroup = (
  groups: Pick<GroupCoordinator, "remove">,
  pending: PendingGroupOffsets | undefined,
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

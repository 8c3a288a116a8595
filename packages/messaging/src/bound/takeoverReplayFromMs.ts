/**
 * The time from which subscribers get the records of a partition again when it is taken over, because its lost node may not have passed them
 * on. It counts back from the loss of that node, since the takeover of many partitions can take minutes.
 */
import { type GroupTables, groupOf, isOffline } from "@effectmq/metadata/core/placement/Groups"

const replayMs = 15_000

/** `seenAtMs`: when this node learned of the takeover. It counts if the former group is online. */
export const takeoverReplayFromMs = (
  image: GroupTables | undefined,
  formerGroupId: number | undefined,
  seenAtMs: number
): number => {
  if (image === undefined) return seenAtMs - replayMs
  const group = groupOf(image, formerGroupId)
  const replicas = group !== undefined && isOffline(image, group) ? group.replicas : []
  const fencedAtMs = replicas.flatMap((nodeId) => image.nodesById.get(String(nodeId))?.fencedAtMs ?? [])
  return Math.min(seenAtMs, fencedAtMs.length === 0 ? seenAtMs : Math.max(...fencedAtMs)) - replayMs
}

/**
 * Decides whether the replicas that a restore could use were captured with every acknowledged write. A problem is worth another attempt.
 * A warning names a limit that another attempt would not remove.
 */
import { groupOf, groupsOf, isOffline } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { BackupFindings, PausedGroup } from "@effectmq/schemas/rpc/BackupRpcs"

export interface Capture {
  /** The nodes and processes in the backup. */
  readonly nodeIds: ReadonlyArray<number>
  /** The metadata before the pause. */
  readonly before: Image
  /** The metadata after the last node was captured, which the backup contains. */
  readonly after: Image
  readonly hasQuorum: boolean
  /** The groups whose commits stayed paused until the capture was complete. */
  readonly paused: ReadonlyArray<PausedGroup>
}

type Verdict = "current" | "absent" | "unconfirmed" | "behind"

const verdictOn = (group: ShardGroup, { after, before, hasQuorum, nodeIds, paused }: Capture): Verdict => {
  const { epoch, groupId, inSync, isNew, primary, replicas } = group
  if (isNew) return "current"
  const included = replicas.filter((nodeId) => nodeIds.includes(nodeId))
  if (included.length === 0) return "absent"
  if (!hasQuorum) return "unconfirmed"
  // The only replica takes part in every write, so the pause of its engines is enough.
  if (replicas.length === 1) return groupOf(before, groupId)?.revision === group.revision ? "current" : "behind"
  if (isOffline(after, group)) return "unconfirmed"
  const caughtUp = paused.find((one) => one.groupId === groupId && one.epoch === epoch)?.caughtUp ?? []
  // A restore prefers only the replicas that the metadata list as in sync.
  const preferred = included.filter((nodeId) => nodeId === primary || inSync.includes(nodeId))
  return preferred.length > 0 && preferred.every((nodeId) => caughtUp.includes(nodeId)) ? "current" : "behind"
}

export const checkCapture = (capture: Capture): BackupFindings => {
  const verdicts = groupsOf(capture.after).map((group) => ({ groupId: group.groupId, verdict: verdictOn(group, capture) }))
  const report = (wanted: Verdict, describe: (groups: string) => string) => {
    const groupIds = verdicts.flatMap(({ groupId, verdict }) => (verdict === wanted ? [groupId] : []))
    return groupIds.length === 0 ? [] : [describe(`shard group ${groupIds.join(", ")}`)]
  }
  return {
    isUnconfirmed: verdicts.some(({ verdict }) => verdict === "unconfirmed"),
    problems: report(
      "behind",
      (groups) => `the latest writes to ${groups} may be missing, because a replica was behind or the primary was unavailable`
    ),
    warnings: [
      ...report("unconfirmed", (groups) => `the latest writes to ${groups} may be missing, because there was no quorum`),
      ...report(
        "absent",
        (groups) => `the backup has no replica of ${groups}. Back up all nodes in one command, with --node for each`
      )
    ]
  }
}

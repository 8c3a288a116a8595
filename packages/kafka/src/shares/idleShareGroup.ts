/**
 * What AlterShareGroupOffsets and DeleteShareGroupOffsets have in common: they change a share group that has no members.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { Group } from "../groups/Group.js"
import { groupProblem } from "../access/groupRights.js"
import type { Client } from "../sessions/Session.js"
import { mayRead } from "../access/rights.js"
import { failed, type Outcome, succeeded } from "../admin/Administration.js"

export const notStored = failed(ErrorCode.coordinatorNotAvailable, "the group cannot be stored now")

/** To alter creates a group that is not there. */
export const idleShareGroup = (client: Client, groupId: string, intent: "alter" | "delete"): Group | Outcome => {
  const errorCode = groupProblem(client, groupId, intent === "delete" ? intent : undefined)
  if (errorCode !== undefined)
    return failed(
      errorCode,
      errorCode === ErrorCode.notCoordinator ? "another node has the group" : "not authorized to access the group"
    )
  if (groupId === "") return failed(ErrorCode.invalidGroupId, "the group has no id")
  const group = client.groups.group(groupId) ?? (intent === "alter" ? client.groups.beginShareGroup(groupId) : undefined)
  if (group?.modern?.type !== "share") return failed(ErrorCode.groupIdNotFound, "there is no share group of that id")
  return group.modern.size === 0 ? group : failed(ErrorCode.nonEmptyGroup, "the group has members: stop them first")
}

export const topicOutcome = (client: Client, topic: Topic | undefined): Outcome => {
  if (topic === undefined) return failed(ErrorCode.unknownTopicOrPartition, "unknown topic")
  return mayRead(client, topic) ? succeeded : failed(ErrorCode.topicAuthorizationFailed, "not authorized to read the topic")
}

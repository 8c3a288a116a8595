/**
 * What ConsumerGroupDescribe and ShareGroupDescribe have in common.
 */
import type { Call } from "../../Api.js"
import { ErrorCode } from "../../codec/ErrorCode.js"
import { array, int32, string, struct, uuid } from "../../codec/Field.js"
import { groupOperationsOf, groupProblem } from "../../groups/groupRights.js"
import { notAsked } from "../../topics/authorizedOperations.js"
import { maySee, quietly } from "../../topics/rights.js"
import type { ModernType } from "./core/GroupState.js"
import type { ModernState } from "./core/ModernGroup.js"
import { byTopic, type PartitionKey } from "./core/PartitionKey.js"

export const describedAssignment = struct({
  topicPartitions: array({ topicId: uuid, topicName: string, partitions: array(int32) })
})

export const modernStateName = (state: ModernState): string => state.charAt(0).toUpperCase() + state.slice(1)

export const describeModern = ({ client }: Call, type: ModernType, groupId: string, withOperations: boolean) => {
  const refused = (errorCode: number, errorMessage: string | null) => {
    const nothing = { groupState: "", groupEpoch: 0, assignmentEpoch: 0, assignorName: "", members: [] }
    return { errorCode, errorMessage, groupId, ...nothing, authorizedOperations: notAsked }
  }
  const problem = groupProblem(client, groupId, "describe")
  if (problem !== undefined) return refused(problem, null)
  const group = client.groups.group(groupId)?.modern
  if (group?.type !== type) return refused(ErrorCode.groupIdNotFound, `there is no ${type} group of that id`)

  const looking = quietly(client)
  for (const name of group.topicNames()) {
    const topic = client.topics.get(name)
    if (topic !== undefined && !maySee(looking, topic)) {
      return refused(ErrorCode.topicAuthorizationFailed, "the group reads a topic that the client may not see")
    }
  }
  const described = (keys: Iterable<PartitionKey>) => ({
    topicPartitions: [...byTopic(keys)].flatMap(([id, partitions]) => {
      const topicId = client.topics.uuidOf({ topicId: id })
      const topic = client.topics.byUuid(topicId)
      return topic !== undefined && maySee(looking, topic) ? [{ topicId, topicName: topic.name, partitions }] : []
    })
  })
  const members = Array.from(group.state.subscriptionsById, ([memberId, subscription]) => {
    const { assigned, epoch, revoking, target } = group.state.assignmentOf(memberId)
    const { clientHost, clientId, instanceId = null, pattern = "", protocols, rackId = null, topicNames } = subscription
    return {
      memberId,
      instanceId,
      rackId,
      memberEpoch: epoch,
      clientId,
      clientHost,
      subscribedTopicNames: topicNames,
      subscribedTopicRegex: pattern,
      assignment: described([...assigned.keys(), ...revoking.keys()]),
      targetAssignment: described(target),
      memberType: protocols === undefined ? 1 : 0
    }
  })
  return {
    errorCode: ErrorCode.none,
    errorMessage: null,
    groupId,
    groupState: modernStateName(group.standing()),
    groupEpoch: group.epochs.epoch,
    assignmentEpoch: group.epochs.assignmentEpoch,
    assignorName: group.assignorName(),
    members,
    authorizedOperations: withOperations ? groupOperationsOf(client, groupId) : notAsked
  }
}

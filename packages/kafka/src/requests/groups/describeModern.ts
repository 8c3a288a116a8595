/**
 * What ConsumerGroupDescribe and ShareGroupDescribe have in common.
 */
import * as Effect from "effect/Effect"
import type { Call } from "../Api.js"
import type { ApiTable } from "../../codec/ApiTable.js"
import { ErrorCode } from "../../codec/ErrorCode.js"
import { array, int32, string, struct, uuid } from "../../codec/Field.js"
import { groupOperationsOf, groupProblem } from "../../access/groupRights.js"
import { notAsked } from "../../access/authorizedOperations.js"
import { maySee, quietly } from "../../access/rights.js"
import { elementsAtOnceMax, encodeInSteps } from "../encodeInSteps.js"
import { charge, runInTurns } from "../turns.js"
import { heldKeys, type ModernType, type Subscription } from "../../groups/core/GroupState.js"
import type { ModernState } from "../../groups/core/ModernGroup.js"
import { type PartitionKey, topicsOf } from "../../groups/core/PartitionKey.js"
import { lookupUnits } from "./heartbeats.js"

export const describedAssignment = struct({
  topicPartitions: array({ topicId: uuid, topicName: string, partitions: array(int32) })
})

export const modernStateName = (state: ModernState): string => state.charAt(0).toUpperCase() + state.slice(1)

type Table = Pick<ApiTable, "flexibleSince" | "response">

function* readsHiddenTopic({ client }: Call, subscriptions: ReadonlyArray<Subscription>): Generator<number, boolean> {
  const looking = quietly(client)
  const seen = new Set<string>()
  for (const names of subscriptions.flatMap(({ matchedNames, topicNames }) => [topicNames, matchedNames])) {
    for (const name of names) {
      const topic = seen.has(name) ? undefined : client.topics.get(name)
      if (topic !== undefined && !maySee(looking, topic)) return true
      seen.add(name)
      yield topic === undefined ? 1 : lookupUnits
    }
  }
  return false
}

function* visibleTopics({ client }: Call, keys: ReadonlyArray<PartitionKey>) {
  const looking = quietly(client)
  for (const [topicId, partitions] of topicsOf(keys)) {
    const topic = client.topics.byId(topicId)
    if (topic !== undefined && maySee(looking, topic))
      yield { topicId: client.topics.uuidOf(topic), topicName: topic.name, partitions }
  }
}

const described = (call: Call, table: Table, keys: ReadonlyArray<PartitionKey>) => {
  const topics = visibleTopics(call, keys)
  const listed =
    keys.length <= elementsAtOnceMax
      ? Effect.as(charge(call, lookupUnits * keys.length), [...topics])
      : encodeInSteps(call, table, ["groups", "members", "assignment", "topicPartitions"], topics)
  return Effect.map(listed, (topicPartitions) => ({ topicPartitions }))
}

/** The group is read in one turn, and its description is made in steps after that. */
export const describeModern = Effect.fnUntraced(function* (
  call: Call,
  table: Table,
  type: ModernType,
  groupId: string,
  withOperations: boolean
) {
  const { client } = call
  const refused = (errorCode: number, errorMessage: string | null) => {
    const nothing = { groupState: "", groupEpoch: 0, assignmentEpoch: 0, assignorName: "", members: [] }
    return { errorCode, errorMessage, groupId, ...nothing, authorizedOperations: notAsked }
  }
  const problem = groupProblem(client, groupId, "describe")
  if (problem !== undefined) return refused(problem, null)
  const group = client.groups.group(groupId)?.modern
  if (group?.type !== type) return refused(ErrorCode.groupIdNotFound, `there is no ${type} group of that id`)

  const { epochs, state } = group
  const [groupState, assignorName] = [modernStateName(group.standing()), group.assignorName()]
  const snapshot = Array.from(
    state.subscriptionsById,
    ([id, subscription]) => [id, subscription, state.assignmentOf(id)] as const
  )
  if (yield* runInTurns(call, readsHiddenTopic(call, [...state.subscriptionsById.values()])))
    return refused(ErrorCode.topicAuthorizationFailed, "the group reads a topic that the client may not see")
  const members = []
  for (const [memberId, subscription, assignment] of snapshot) {
    const { clientHost, clientId, instanceId = null, pattern = "", protocols, rackId = null, topicNames } = subscription
    members.push({
      memberId,
      instanceId,
      rackId,
      memberEpoch: assignment.epoch,
      clientId,
      clientHost,
      subscribedTopicNames: topicNames,
      subscribedTopicRegex: pattern,
      assignment: yield* described(call, table, heldKeys(assignment)),
      targetAssignment: yield* described(call, table, type === "share" ? [] : assignment.target),
      memberType: protocols === undefined ? 1 : 0
    })
  }
  return {
    errorCode: ErrorCode.none,
    errorMessage: null,
    groupId,
    groupState,
    groupEpoch: epochs.epoch,
    assignmentEpoch: epochs.assignmentEpoch,
    assignorName,
    members,
    authorizedOperations: withOperations ? groupOperationsOf(client, groupId) : notAsked
  }
})

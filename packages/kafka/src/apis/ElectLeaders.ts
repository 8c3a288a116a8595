/**
 * ElectLeaders: a shard group returns to its preferred owner by itself, as soon as that is in sync. So this only says where that has not happened.
 */
import { apiWith } from "../requests/Api.js"
import { Broker, type PartitionLeader } from "../cluster/Broker.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, int8, nullable, optional, since, string } from "../codec/Field.js"
import { answerList } from "../requests/answerList.js"
import { mayOnCluster } from "../access/rights.js"

const table = new ApiTable({
  key: 43,
  name: "ElectLeaders",
  versions: [0, 2],
  flexibleSince: 2,
  request: {
    electionType: since(1, int8),
    topicPartitions: nullable(
      array({
        topic: string,
        partitions: array(int32)
      })
    ),
    timeoutMs: optional(int32, 60000)
  },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: since(1, int16),
    replicaElectionResults: array({
      topic: string,
      partitionResult: array({
        partitionId: int32,
        errorCode: int16,
        errorMessage: optional(nullable(string), null)
      })
    })
  }
})

const preferredElection = 0

const outcomeOf = (leader: PartitionLeader | undefined, electionType: number): number => {
  if (leader === undefined) return ErrorCode.unknownTopicOrPartition
  const isAsWanted =
    electionType !== preferredElection || leader.leaderId === (leader.preferredLeaderId ?? leader.replicaNodes[0])
  if (leader.errorCode === ErrorCode.none && isAsWanted) return ErrorCode.electionNotNeeded
  return electionType === preferredElection ? ErrorCode.preferredLeaderNotAvailable : ErrorCode.eligibleLeadersNotAvailable
}

export const electLeaders = apiWith(table, Broker, ({ electionType, topicPartitions }, call, broker) => {
  const { client, session } = call
  if (!mayOnCluster(client, "alter")) {
    client.auditDenial?.(table.name)
    return { errorCode: ErrorCode.clusterAuthorizationFailed, replicaElectionResults: [] }
  }
  const elect = ({ partitions, topic: name }: { readonly topic: string; readonly partitions?: ReadonlyArray<number> }) => {
    const topic = client.topics.get(name)
    const leaders = topic === undefined ? [] : broker.leaders(topic, session)
    // Who asks for all partitions is told only of those that need a leader.
    const told = partitions ?? leaders.flatMap(({ errorCode }, index) => (errorCode === ErrorCode.none ? [] : [index]))
    const partitionResult = told.map((partitionId) => ({
      partitionId,
      errorCode: outcomeOf(leaders[partitionId], electionType)
    }))
    return { topic: name, partitionResult }
  }
  const items = topicPartitions ?? client.topics.list().map(({ name }) => ({ topic: name }))
  return answerList(call, table, { field: "replicaElectionResults", rest: { errorCode: ErrorCode.none }, items, each: elect })
})

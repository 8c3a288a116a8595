/**
 * OffsetForLeaderEpoch: where the records of an epoch end. A consumer asks when it doubts that what it read is still there.
 */
import * as Effect from "effect/Effect"
import { type Call, plainApi } from "../requests/Api.js"
import { ApiTable, type RequestOf, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, int64, optional, since, string } from "../codec/Field.js"
import { openLed } from "../requests/openLed.js"
import { forEachInTurns } from "../requests/turns.js"
import { epochEndOffset, epochErrorCode } from "../topics/leaderEpochs.js"
import { mayOnCluster, maySeeOffsets, unknownTopicCode } from "../access/rights.js"

export const table = new ApiTable({
  key: 23,
  name: "OffsetForLeaderEpoch",
  versions: [0, 4],
  flexibleSince: 4,
  request: {
    replicaId: since(3, optional(int32, -2)),
    topics: array({
      topic: string,
      partitions: array({
        partition: int32,
        currentLeaderEpoch: since(2, optional(int32, -1)),
        leaderEpoch: int32
      })
    })
  },
  response: {
    throttleTimeMs: since(2, optional(int32)),
    topics: array({
      topic: string,
      partitions: array({
        errorCode: int16,
        partition: int32,
        leaderEpoch: since(1, int32),
        endOffset: int64
      })
    })
  }
})

type Wanted = RequestOf<typeof table>["topics"][number]["partitions"][number]
type PartitionAnswer = ResponseOf<typeof table>["topics"][number]["partitions"][number]

const endOf = (name: string, wanted: Wanted, call: Call): Effect.Effect<PartitionAnswer> => {
  const { client } = call
  const { currentLeaderEpoch, leaderEpoch, partition } = wanted
  const refused = (errorCode: number): PartitionAnswer => ({ errorCode, partition, leaderEpoch: -1, endOffset: -1 })
  const topic = client.topics.get(name)
  const seesAll = mayOnCluster(client, "cluster-action")
  if (topic === undefined)
    return Effect.succeed(refused(seesAll ? ErrorCode.unknownTopicOrPartition : unknownTopicCode(client, "describe", name)))
  if (!maySeeOffsets(client, topic) && !seesAll) return Effect.succeed(refused(ErrorCode.topicAuthorizationFailed))
  if (partition < 0 || partition >= topic.partitions) return Effect.succeed(refused(ErrorCode.unknownTopicOrPartition))
  if (!client.topics.leads(topic, partition)) return Effect.succeed(refused(ErrorCode.notLeaderOrFollower))
  const epochError = epochErrorCode(client.topics.leaderEpoch(topic, partition), currentLeaderEpoch)
  if (epochError !== ErrorCode.none) return Effect.succeed(refused(epochError))
  if (leaderEpoch < 0) return Effect.succeed(refused(ErrorCode.none))
  return Effect.flatMap(openLed(call, topic, partition), (led) => {
    if (typeof led === "number") return Effect.succeed(refused(led))
    // This node is the confirmed leader, so a later epoch has never existed.
    if (leaderEpoch > client.topics.leaderEpoch(topic, partition)) return Effect.succeed(refused(ErrorCode.none))
    return Effect.match(epochEndOffset(led, leaderEpoch), {
      onSuccess: (endOffset) => ({ errorCode: ErrorCode.none, partition, leaderEpoch, endOffset }),
      onFailure: () => refused(led.isClosed ? ErrorCode.notLeaderOrFollower : ErrorCode.kafkaStorageError)
    })
  })
}

export const offsetForLeaderEpoch = plainApi(table, ({ topics }, call) =>
  Effect.map(
    forEachInTurns(call, topics, ({ partitions, topic }) =>
      Effect.map(
        forEachInTurns(call, partitions, (wanted) => endOf(topic, wanted, call)),
        (answers) => ({ topic, partitions: answers })
      )
    ),
    (answers) => ({ topics: answers })
  )
)

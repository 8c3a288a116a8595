/**
 * DescribeProducers: the idempotent and transactional producers that partitions remember, and where their open transactions begin.
 */
import * as Effect from "effect/Effect"
import { type Call, plainApi } from "../requests/Api.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, int64, nullable, optional, string } from "../codec/Field.js"
import { answerList } from "../requests/answerList.js"
import { elementsAtOnceMax, encodeInSteps } from "../requests/encodeInSteps.js"
import { openLed } from "../requests/openLed.js"
import { forEachInTurns } from "../requests/turns.js"
import type { Partition } from "../topics/Partition.js"
import { isRefusedByName, mayRead } from "../access/rights.js"

const table = new ApiTable({
  key: 61,
  name: "DescribeProducers",
  versions: [0, 0],
  flexibleSince: 0,
  request: { topics: array({ name: string, partitionIndexes: array(int32) }) },
  response: {
    throttleTimeMs: optional(int32),
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        errorCode: int16,
        errorMessage: optional(nullable(string), null),
        activeProducers: optional(
          array({
            producerId: int64,
            producerEpoch: int32,
            lastSequence: int32,
            lastTimestamp: int64,
            coordinatorEpoch: int32,
            currentTxnStartOffset: int64
          })
        )
      })
    })
  }
})

type PartitionAnswer = ResponseOf<typeof table>["topics"][number]["partitions"][number]

/** Producers change their order while the answer pauses, so it lists a copy. */
function* producersOf({ producers: { sequences, transactions } }: Partition) {
  for (const { batches, coordinatorEpoch = -1, epoch, producerId, seenMs } of sequences.producersById.copiedValues()) {
    yield {
      producerId,
      producerEpoch: epoch,
      lastSequence: batches.at(-1)?.lastSequence ?? -1,
      lastTimestamp: Math.round(seenMs),
      coordinatorEpoch,
      currentTxnStartOffset: transactions.firstOffsetsByProducer.get(producerId) ?? -1
    }
  }
}

const describe = (name: string, partitionIndex: number, call: Call): Effect.Effect<PartitionAnswer> => {
  const { client, session } = call
  const topic = client.topics.get(name)
  if (topic === undefined ? isRefusedByName(client, "read", name) : !mayRead(client, topic))
    return Effect.succeed({ partitionIndex, errorCode: ErrorCode.topicAuthorizationFailed })
  return Effect.flatMap(openLed(call, topic, partitionIndex), (partition): Effect.Effect<PartitionAnswer> => {
    if (typeof partition === "number") return Effect.succeed({ partitionIndex, errorCode: partition })
    const { size } = partition.producers.sequences
    session.budget.charge(size)
    const listed =
      size > elementsAtOnceMax
        ? encodeInSteps(call, table, ["topics", "partitions", "activeProducers"], producersOf(partition))
        : Effect.succeed([...producersOf(partition)])
    return Effect.map(listed, (activeProducers) => ({ partitionIndex, errorCode: ErrorCode.none, activeProducers }))
  })
}

export const describeProducers = plainApi(table, ({ topics }, call) =>
  answerList(call, table, {
    field: "topics",
    rest: {},
    items: topics,
    each: ({ name, partitionIndexes }) =>
      Effect.map(
        forEachInTurns(call, new Set(partitionIndexes), (index) => describe(name, index, call)),
        (partitions) => ({ name, partitions })
      )
  })
)

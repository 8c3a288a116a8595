/**
 * DeleteRecords: lets go of the records before an offset.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { apiWith, type Call } from "../requests/Api.js"
import { ApiTable, type RequestOf, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, int64, optional, string } from "../codec/Field.js"
import { type AuditChange, auditChanges } from "../admin/auditChanges.js"
import { admitRead } from "../requests/consistency.js"
import { logged } from "../requests/logged.js"
import { forEachInTurns } from "../requests/turns.js"
import { storageErrorCode } from "../topics/storageErrorCode.js"
import { mayManage, noRightTo } from "../access/rights.js"

const table = new ApiTable({
  key: 21,
  name: "DeleteRecords",
  versions: [0, 2],
  flexibleSince: 2,
  request: {
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        offset: int64
      })
    }),
    timeoutMs: int32
  },
  response: {
    throttleTimeMs: optional(int32),
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        lowWatermark: int64,
        errorCode: int16
      })
    })
  }
})

type Wanted = RequestOf<typeof table>["topics"][number]["partitions"][number]
type PartitionAnswer = ResponseOf<typeof table>["topics"][number]["partitions"][number]

/** Up to the last record that can be read. */
const all = -1

const trim = (
  name: string,
  topic: Topic | undefined,
  { offset, partitionIndex }: Wanted,
  call: Call,
  audit: AuditChange
): Effect.Effect<PartitionAnswer> => {
  const { client } = call
  // The answer has no field for a reason.
  const refuse = (errorCode: number, errorMessage?: string): Effect.Effect<PartitionAnswer> =>
    Effect.succeed(logged(call, table, { name, partitionIndex, lowWatermark: -1, errorCode, errorMessage }))
  if (!mayManage(client, "delete", name)) return refuse(ErrorCode.topicAuthorizationFailed, noRightTo("delete"))
  if (topic === undefined || partitionIndex < 0 || partitionIndex >= topic.partitions) {
    return refuse(ErrorCode.unknownTopicOrPartition)
  }
  if (!client.topics.leads(topic, partitionIndex)) return refuse(ErrorCode.notLeaderOrFollower)
  const problem = client.topics.trimProblem(topic)
  if (problem !== undefined) return refuse(ErrorCode.policyViolation, problem)
  return client.topics.open(topic, partitionIndex).pipe(
    Effect.flatMap((partition) => admitRead(partition, call)),
    Effect.flatMap((partition) => {
      if (typeof partition === "number") return refuse(partition)
      const { producers, shard } = partition
      const before = offset === all ? shard.committedOffset() : offset
      if (before < 0 || before > shard.committedOffset()) return refuse(ErrorCode.offsetOutOfRange, "offset out of range")
      // Kafka Streams trims its repartition topics all the time.
      if (before > shard.startOffset() && !name.endsWith("-repartition"))
        audit(call, "records-delete", name, `partition ${partitionIndex} before offset ${before}`)
      producers.beforeTrim(before)
      return Effect.map(shard.trim(before), () => ({
        partitionIndex,
        lowWatermark: shard.startOffset(),
        errorCode: ErrorCode.none
      }))
    }),
    Effect.catch((error) => refuse(error._tag === "StorageError" ? storageErrorCode(error) : ErrorCode.offsetOutOfRange))
  )
}

export const deleteRecords = apiWith(table, auditChanges, ({ topics }, call, audit) =>
  Effect.map(
    forEachInTurns(call, topics, ({ name, partitions }) => {
      // It is looked up once, so that the later partitions are not those of the next topic of its name.
      const topic = call.client.topics.get(name)
      return Effect.map(
        forEachInTurns(call, partitions, (wanted) => trim(name, topic, wanted, call, audit)),
        (answers) => ({ name, partitions: answers })
      )
    }),
    (answers) => ({ topics: answers })
  )
)

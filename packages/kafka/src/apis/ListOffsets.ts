/**
 * ListOffsets: where a partition begins and ends, and where the records of a time begin.
 */
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { api, type Call, type Handler } from "../requests/Api.js"
import { ApiTable, type RequestOf, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, between, int16, int32, int64, int8, optional, since, string } from "../codec/Field.js"
import { offsetsTopic } from "@effectmq/metadata/core/placement/Placement"
import { answerList } from "../requests/answerList.js"
import { admitRead } from "../requests/consistency.js"
import { viewedLogOf } from "../fetch/offsetsView.js"
import { charge, forEachInTurns } from "../requests/turns.js"
import { epochAt, epochErrorCode, noEpoch } from "../topics/leaderEpochs.js"
import type { Partition as OpenPartition } from "../topics/Partition.js"
import { maySeeOffsets, unknownTopicCode } from "../access/rights.js"
import { storageErrorCode } from "../topics/storageErrorCode.js"
import { TimestampSearch } from "../records/timestamps.js"

export const table = new ApiTable({
  key: 2,
  name: "ListOffsets",
  versions: [0, 11],
  flexibleSince: 6,
  request: {
    replicaId: int32,
    isolationLevel: since(2, int8),
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        currentLeaderEpoch: since(4, optional(int32, -1)),
        timestamp: int64,
        maxNumOffsets: between(0, 0, optional(int32, 1))
      })
    }),
    timeoutMs: since(10, int32)
  },
  response: {
    throttleTimeMs: since(2, optional(int32)),
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        errorCode: int16,
        oldStyleOffsets: between(0, 0, optional(array(int64))),
        timestamp: since(1, optional(int64, -1)),
        offset: since(1, optional(int64, -1)),
        leaderEpoch: since(4, optional(int32, -1))
      })
    })
  }
})

type Partition = RequestOf<typeof table>["topics"][number]["partitions"][number]
type PartitionAnswer = ResponseOf<typeof table>["topics"][number]["partitions"][number]

/** Timestamps that mean something else. */
const latest = -1
const earliest = -2
const greatestTimestamp = -3
/** On this node's disk. */
const earliestLocal = -4
/** The last one that is in the tier. */
const latestTiered = -5
/** The first one that is not in the tier yet. */
const earliestPendingUpload = -6

/** Work units of one look at a shard. */
const lookUnits = 1024

/** A search by time may wait for the disk, so the partitions of a topic are searched together. */
const searchesAtOnce = 8

interface Found {
  readonly offset: number
  readonly timestamp?: number
  readonly leaderEpoch: number
}

const nothing: Found = { offset: -1, leaderEpoch: noEpoch }

const at = (partition: OpenPartition, offset: number): Effect.Effect<Found> =>
  offset < 0 ? Effect.succeed(nothing) : Effect.map(epochAt(partition, offset), (leaderEpoch) => ({ offset, leaderEpoch }))

const findRecord = Effect.fnUntraced(function* (
  partition: OpenPartition,
  timestamp: number,
  search: TimestampSearch,
  call: Call
) {
  const { shard } = partition
  const tieredEnd = shard.tieredEndOffset?.() ?? 0
  if (timestamp === latestTiered) return yield* at(partition, tieredEnd - 1)
  if (timestamp === earliestPendingUpload)
    return tieredEnd === 0 ? nothing : yield* at(partition, Math.max(tieredEnd, shard.startOffset()))
  const pause = charge(call, lookUnits)
  const found = yield* timestamp === greatestTimestamp ? search.newest(shard, pause) : search.firstSince(shard, timestamp, pause)
  if (found === undefined) return nothing
  return { ...found, leaderEpoch: partition.leaderEpoch === 0 ? 0 : (found.leaderEpoch ?? noEpoch) }
})

/** As in Kafka, only the two starts of the log can lie at or beyond the offset up to which the consumer may read. */
const find = (
  partition: OpenPartition,
  { isCommittedOnly, timestamp }: { readonly timestamp: number; readonly isCommittedOnly: boolean },
  search: TimestampSearch,
  call: Call
): Effect.Effect<Found, StorageError | OffsetOutOfRange> => {
  const { leaderEpoch, shard } = partition
  const readableEnd = () => (isCommittedOnly ? partition.stableOffset() : shard.committedOffset())
  if (timestamp === latest) return Effect.succeed({ offset: readableEnd(), leaderEpoch })
  if (timestamp === earliest) return at(partition, shard.startOffset())
  if (timestamp === earliestLocal) return at(partition, shard.localStartOffset?.() ?? shard.startOffset())
  return Effect.map(findRecord(partition, timestamp, search, call), (found) => (found.offset < readableEnd() ? found : nothing))
}

const answerOfView = (
  { partitionIndex, timestamp }: Partition,
  search: TimestampSearch,
  call: Call
): Effect.Effect<PartitionAnswer> | PartitionAnswer => {
  const shard = viewedLogOf(call.client, partitionIndex)
  if (typeof shard === "number") return { partitionIndex, errorCode: shard }
  const found = { partitionIndex, errorCode: ErrorCode.none }
  if (timestamp === latest) return { ...found, offset: shard.committedOffset() }
  if (timestamp === earliest || timestamp === earliestLocal) return { ...found, offset: shard.startOffset() }
  if (timestamp < 0) return found
  return Effect.match(search.firstSince(shard, timestamp, charge(call, lookUnits)), {
    onSuccess: (first) => ({ ...found, offset: first?.offset, timestamp: first?.timestamp }),
    onFailure: () => ({ partitionIndex, errorCode: ErrorCode.offsetNotAvailable })
  })
}

/** Version 0 asks for the starts of the segments before a time. It gets the exact offset instead, or the end if all records are older. */
const inOldStyle = (wanted: Partition, answerOne: (wanted: Partition) => Effect.Effect<PartitionAnswer>) =>
  Effect.gen(function* () {
    const exact = yield* answerOne(wanted)
    const { offset = -1, ...rest } =
      (exact.offset ?? -1) < 0 && wanted.timestamp >= 0 ? yield* answerOne({ ...wanted, timestamp: latest }) : exact
    return { ...rest, oldStyleOffsets: offset < 0 || wanted.maxNumOffsets < 1 ? [] : [offset] }
  })

const answerOf = (
  name: string,
  wanted: Partition,
  isCommittedOnly: boolean,
  search: TimestampSearch,
  call: Call
): Effect.Effect<PartitionAnswer> | PartitionAnswer => {
  const { client } = call
  const { partitionIndex, timestamp } = wanted
  const refused = (errorCode: number): PartitionAnswer => ({ partitionIndex, errorCode })
  if (timestamp < earliestPendingUpload) return refused(ErrorCode.unsupportedVersion)
  if (name === offsetsTopic) return answerOfView(wanted, search, call)
  const topic = client.topics.get(name)
  if (topic === undefined) return refused(unknownTopicCode(client, "describe", name))
  if (!maySeeOffsets(client, topic)) return refused(ErrorCode.topicAuthorizationFailed)
  if (partitionIndex < 0 || partitionIndex >= topic.partitions) return refused(ErrorCode.unknownTopicOrPartition)
  if (!client.topics.leads(topic, partitionIndex)) return refused(ErrorCode.notLeaderOrFollower)
  const epochError = epochErrorCode(client.topics.leaderEpoch(topic, partitionIndex), wanted.currentLeaderEpoch)
  if (epochError !== ErrorCode.none) return refused(epochError)
  return client.topics.open(topic, partitionIndex).pipe(
    Effect.flatMap((partition) => admitRead(partition, call)),
    Effect.flatMap(
      (partition): Effect.Effect<PartitionAnswer, StorageError | OffsetOutOfRange> =>
        typeof partition === "number"
          ? Effect.succeed(refused(partition))
          : Effect.map(find(partition, { isCommittedOnly, timestamp }, search, call), (found) => ({
              partitionIndex,
              errorCode: ErrorCode.none,
              ...found
            }))
    ),
    Effect.catch((error) =>
      Effect.succeed(refused(error._tag === "StorageError" ? storageErrorCode(error) : ErrorCode.offsetNotAvailable))
    )
  )
}

export const listOffsets = api(
  table,
  Effect.sync((): Handler<typeof table> => {
    const search = new TimestampSearch()
    return ({ isolationLevel, topics }, call) =>
      answerList(call, table, {
        field: "topics",
        rest: {},
        items: topics,
        each: ({ name, partitions }) => {
          const answerOne = (wanted: Partition) => {
            const answer = answerOf(name, wanted, isolationLevel === 1, search, call)
            return Effect.isEffect(answer) ? answer : Effect.succeed(answer)
          }
          // Concurrent work costs a fiber for each partition, which is many times the cost of a refusal.
          const isSearch = call.client.topics.get(name) !== undefined && partitions.some(({ timestamp }) => timestamp >= 0)
          const concurrency = isSearch ? searchesAtOnce : 1
          const each = call.version === 0 ? (wanted: Partition) => inOldStyle(wanted, answerOne) : answerOne
          return Effect.map(forEachInTurns(call, partitions, each, concurrency), (answers) => ({
            name,
            partitions: answers
          }))
        }
      })
  })
)

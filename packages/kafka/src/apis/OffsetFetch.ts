/**
 * OffsetFetch: how far groups have read. A group or partition that nothing is known of has offset -1, which is no error.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import { apiWith, type Call } from "../requests/Api.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import {
  array,
  between,
  bool,
  int16,
  int32,
  int64,
  nullable,
  nullableSince,
  optional,
  since,
  string,
  uuid
} from "../codec/Field.js"
import type { GroupOffsets } from "../groups/core/GroupOffsets.js"
import type { CommittedOffset } from "../groups/core/GroupRecords.js"
import { groupProblem } from "../access/groupRights.js"
import { answerList } from "../requests/answerList.js"
import { nextTurn, runInTurns, visitInTurns } from "../requests/turns.js"
import { elementsAtOnceMax, encodeInSteps } from "../requests/encodeInSteps.js"
import { Transactions, type TransactionsService } from "../transactions/Transactions.js"
import { isRefusedByName, maySeeOffsets, quietly } from "../access/rights.js"

export const table = new ApiTable({
  key: 9,
  name: "OffsetFetch",
  versions: [1, 10],
  flexibleSince: 6,
  request: {
    groupId: between(0, 7, string),
    topics: between(0, 7, nullableSince(2, array({ name: string, partitionIndexes: array(int32) }))),
    groups: since(
      8,
      array({
        groupId: string,
        memberId: since(9, optional(nullable(string), null)),
        memberEpoch: since(9, optional(int32, -1)),
        topics: nullable(array({ name: between(0, 9, string), topicId: since(10, uuid), partitionIndexes: array(int32) }))
      })
    ),
    requireStable: since(7, optional(bool))
  },
  response: {
    throttleTimeMs: since(3, optional(int32)),
    topics: between(
      0,
      7,
      optional(
        array({
          name: string,
          partitions: array({
            partitionIndex: int32,
            committedOffset: int64,
            committedLeaderEpoch: since(5, optional(int32, -1)),
            metadata: nullable(string),
            errorCode: int16
          })
        })
      )
    ),
    errorCode: between(2, 7, optional(int16)),
    groups: since(
      8,
      optional(
        array({
          groupId: string,
          topics: array({
            name: between(0, 9, string),
            topicId: since(10, uuid),
            partitions: array({
              partitionIndex: int32,
              committedOffset: int64,
              committedLeaderEpoch: optional(int32, -1),
              metadata: nullable(string),
              errorCode: int16
            })
          }),
          errorCode: optional(int16)
        })
      )
    )
  }
})

type GroupAnswer = NonNullable<ResponseOf<typeof table>["groups"]>[number]
type TopicAnswer = GroupAnswer["topics"][number]

interface Wanted {
  readonly name: string
  readonly topicId: string
  readonly partitionIndexes: ReadonlyArray<number>
}

const byIdSince = 10
/** A request with more topics is prepared in steps. */
const topicsAtOnceMax = 4096
const topicUnits = 8

/** The offsets of one topic, as they were when it was read. */
interface TopicRead {
  readonly wanted: Wanted
  readonly topic: Topic | undefined
  readonly offsets: ReadonlyArray<CommittedOffset | undefined>
}

const topicOf = ({ name, topicId }: Wanted, { client, version }: Call): Topic | undefined =>
  version >= byIdSince ? client.topics.byUuid(topicId) : client.topics.get(name)

const readWanted = (offsets: GroupOffsets | undefined, wanted: Wanted, topic: Topic | undefined): TopicRead => ({
  wanted,
  topic,
  offsets: wanted.partitionIndexes.map((index) => offsets?.get(topic?.name ?? wanted.name, index))
})

/** Offsets are kept by name, and rights are checked for the topic that was found. So a topic that has been replaced since has no offsets. */
function* readEach(
  offsets: GroupOffsets | undefined,
  topics: ReadonlyArray<Wanted>,
  found: ReadonlyArray<Topic | undefined>,
  call: Call
): Generator<TopicRead> {
  for (let at = 0; at < topics.length; at++) {
    const isSame = topicOf(topics[at], call)?.topicId === found[at]?.topicId
    yield readWanted(isSame ? offsets : undefined, topics[at], found[at])
  }
}

const readAll = (offsets: GroupOffsets | undefined, { client }: Call): ReadonlyArray<TopicRead> => {
  const reads: Array<TopicRead> = []
  offsets?.topics().forEach((partitions, name) => {
    const wanted = { name, topicId: "", partitionIndexes: [...partitions.keys()] }
    reads.push({ wanted, topic: client.topics.get(name), offsets: [...partitions.values()] })
  })
  return reads
}

const answerOf = ({ offsets, topic, wanted }: TopicRead, { client, version }: Call): TopicAnswer => {
  const { name, partitionIndexes, topicId } = wanted
  const isDenied =
    topic === undefined ? version < byIdSince && isRefusedByName(client, "describe", name) : !maySeeOffsets(client, topic)
  const missing = version >= byIdSince ? ErrorCode.unknownTopicId : ErrorCode.none
  const errorCode = isDenied ? ErrorCode.topicAuthorizationFailed : topic === undefined ? missing : ErrorCode.none
  return {
    name,
    topicId,
    partitions: partitionIndexes.map((partitionIndex, at) => {
      const committed = errorCode === ErrorCode.none ? offsets[at] : undefined
      return {
        partitionIndex,
        committedOffset: committed?.offset ?? -1,
        // A lower number marks an offset that a mirror has copied.
        committedLeaderEpoch: Math.max(committed?.leaderEpoch ?? -1, -1),
        metadata: committed?.metadata ?? "",
        errorCode
      }
    })
  }
}

/** `isAll`: the client has named no topics, so those that it may not know of are left out. */
function* answersOf(reads: Iterable<TopicRead>, isAll: boolean, call: Call): Generator<TopicAnswer> {
  const { client } = call
  const looking = quietly(client)
  for (const read of reads) {
    const { topic } = read
    if (!isAll) yield answerOf(read, call)
    else if (topic !== undefined && maySeeOffsets(looking, topic))
      yield { ...answerOf(read, call), topicId: client.topics.uuidOf(topic) }
  }
}

/** Each topic and partition once: an offset may have 4,096 characters of metadata. */
function* merging(topics: ReadonlyArray<Wanted>): Generator<undefined, ReadonlyArray<Wanted>> {
  const byTopic = new Map<string, { readonly topic: Wanted; readonly indexes: Set<number> }>()
  for (const topic of topics) {
    const key = topic.name || topic.topicId
    const one = byTopic.get(key) ?? { topic, indexes: new Set() }
    byTopic.set(key, one)
    for (const index of topic.partitionIndexes) one.indexes.add(index)
    yield
  }
  const distinct: Array<Wanted> = []
  for (const { indexes, topic } of byTopic.values()) {
    distinct.push({ name: topic.name, topicId: topic.topicId, partitionIndexes: [...indexes] })
    yield
  }
  return distinct
}

const noMember: { readonly memberId: string | null; readonly memberEpoch: number } = { memberId: null, memberEpoch: -1 }

const unstable = { committedOffset: -1, committedLeaderEpoch: -1, metadata: "", errorCode: ErrorCode.unstableOffsetCommit }

/**
 * After a bare NOT_COORDINATOR, librdkafka finds the new coordinator but never asks it, so a consumer that uses `assign()` waits for ever.
 * It does ask again for partitions that are marked as unstable. Other clients read the error of the group first.
 */
const withRetriedPartitions = (answer: GroupAnswer, topics: ReadonlyArray<Wanted> | null): GroupAnswer => ({
  ...answer,
  topics: (topics ?? []).map(({ name, partitionIndexes, topicId }) => ({
    name,
    topicId,
    partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, ...unstable }))
  }))
})

/**
 * Offsets that a transaction may be about to replace are held back [KIP-447]. The consumer asks again.
 * Returns undefined if all offsets of the group are stable.
 */
const unstableTest = (transactions: TransactionsService, groupId: string, { client }: Call) => {
  const { tenant } = client.principal
  const host = transactions.hostOf(tenant, groupId)
  if (host?.isLoading(tenant) !== false) return () => true
  const pending = host.openByTenant.get(tenant)?.pending
  return pending?.hasGroup(groupId) === true ? (name: string, index: number) => pending.has(groupId, name, index) : undefined
}

const stableOnly = (topic: TopicAnswer, isUnstable: (name: string, index: number) => boolean, { client, version }: Call) => {
  const name = version >= byIdSince ? (client.topics.byUuid(topic.topicId)?.name ?? "") : topic.name
  const partitions = topic.partitions.map((one) =>
    one.errorCode === ErrorCode.none && isUnstable(name, one.partitionIndex) ? { ...one, ...unstable } : one
  )
  return { ...topic, partitions }
}

interface WantedGroup {
  readonly groupId: string
  readonly topics: ReadonlyArray<Wanted> | null
  readonly memberId: string | null
  readonly memberEpoch: number
}

const groupErrorOf = ({ groupId, memberEpoch, memberId }: WantedGroup, { client }: Call): number | undefined => {
  const problem = client.groups.group(groupId)?.modern?.fetchProblem(memberId ?? undefined, memberEpoch)
  return groupProblem(client, groupId, "describe") ?? (problem && ErrorCode[problem])
}

/**
 * A long answer is made and encoded in steps. Its offsets are read in one turn before that, unless the caller has looked up the topics and
 * all offsets are stable. The topics must be distinct.
 */
const readGroup = (
  wanted: WantedGroup,
  call: Call,
  /** Absent unless the client requires stable offsets. */
  transactions: TransactionsService | undefined,
  /** The topic of each entry of `wanted.topics`, if the caller has looked them up. */
  found?: ReadonlyArray<Topic | undefined>
): GroupAnswer | Effect.Effect<GroupAnswer> => {
  const { groupId, topics } = wanted
  const errorCode = groupErrorOf(wanted, call)
  if (errorCode !== undefined) {
    const refused = { groupId, topics: [], errorCode }
    return transactions !== undefined && errorCode === ErrorCode.notCoordinator ? withRetriedPartitions(refused, topics) : refused
  }
  const offsets = call.client.groups.group(groupId)?.offsets
  const isUnstable = transactions && unstableTest(transactions, groupId, call)
  const encoded = (answers: Iterable<TopicAnswer>) => {
    const path = call.version >= 8 ? ["groups", "topics"] : ["topics"]
    return Effect.map(encodeInSteps(call, table, path, answers), (all) => ({ groupId, topics: all }))
  }
  if (topics !== null && found !== undefined && isUnstable === undefined)
    return encoded(answersOf(readEach(offsets, topics, found, call), false, call))
  const reads =
    topics === null
      ? readAll(offsets, call)
      : topics.map((one, at) => readWanted(offsets, one, found === undefined ? topicOf(one, call) : found[at]))
  const all = answersOf(reads, topics === null, call)
  // Whether an offset is stable must be decided in the turn in which it was read.
  const answers = isUnstable === undefined ? all : Array.from(all, (topic) => stableOnly(topic, isUnstable, call))
  if (reads.reduce((count, read) => count + read.offsets.length, 0) <= elementsAtOnceMax) return { groupId, topics: [...answers] }
  return encoded(answers)
}

const fetchGroup = (wanted: WantedGroup, call: Call, transactions: TransactionsService | undefined) => {
  const { topics } = wanted
  if (topics === null || topics.length <= topicsAtOnceMax)
    return readGroup({ ...wanted, topics: topics && finishAtOnce(merging(topics)) }, call, transactions)
  return Effect.gen(function* () {
    const distinct = yield* runInTurns(call, merging(topics), topicUnits)
    const list = call.client.topics.list()
    const found: Array<Topic | undefined> = []
    yield* visitInTurns(call, distinct, (one) => {
      found.push(topicOf(one, call))
      return topicUnits
    })
    yield* nextTurn(call)
    const answer = readGroup(
      { ...wanted, topics: distinct },
      call,
      transactions,
      list === call.client.topics.list() ? found : undefined
    )
    return Effect.isEffect(answer) ? yield* answer : answer
  })
}

export const offsetFetch = apiWith(table, Transactions, ({ groupId, groups, requireStable, topics }, call, transactions) => {
  const fetch = (wanted: WantedGroup) => fetchGroup(wanted, call, requireStable ? transactions : undefined)
  if (call.version >= 8) return answerList(call, table, { field: "groups", rest: {}, items: groups, each: fetch })
  const answer = fetch({
    groupId,
    topics: topics?.map(({ name, partitionIndexes }) => ({ name, topicId: "", partitionIndexes })) ?? null,
    ...noMember
  })
  if (call.version >= 2) return answer
  // Version 1 has no field for the error of a group.
  const withErrorInPartitions = (group: GroupAnswer) => {
    const { errorCode } = group
    if (errorCode === undefined) return group
    const refused = (partitionIndex: number) => ({ partitionIndex, committedOffset: -1, metadata: "", errorCode })
    return { topics: (topics ?? []).map(({ name, partitionIndexes }) => ({ name, partitions: partitionIndexes.map(refused) })) }
  }
  return Effect.isEffect(answer) ? Effect.map(answer, withErrorInPartitions) : withErrorInPartitions(answer)
})

/**
 * OffsetFetch: how far groups have read. A group or partition that nothing is known of has offset -1, which is no error.
 */
import * as Effect from "effect/Effect"
import { apiWith, type Call } from "../Api.js"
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
import { groupProblem } from "../groups/groupRights.js"
import { answerList } from "../internal/answerList.js"
import { elementsAtOnceMax, encodeInSteps } from "../internal/encodeInSteps.js"
import { Transactions, type TransactionsService } from "../internal/transactions/Transactions.js"
import { isRefusedByName, maySeeOffsets, quietly } from "../topics/rights.js"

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

const fetchTopic = (offsets: GroupOffsets | undefined, wanted: Wanted, { client, version }: Call): TopicAnswer => {
  const { name, partitionIndexes, topicId } = wanted
  const topic = version >= byIdSince ? client.topics.byUuid(topicId) : client.topics.get(name)
  const isDenied =
    topic === undefined ? version < byIdSince && isRefusedByName(client, "describe", name) : !maySeeOffsets(client, topic)
  const missing = version >= byIdSince ? ErrorCode.unknownTopicId : ErrorCode.none
  const errorCode = isDenied ? ErrorCode.topicAuthorizationFailed : topic === undefined ? missing : ErrorCode.none
  return {
    name,
    topicId,
    partitions: partitionIndexes.map((partitionIndex) => {
      const committed = errorCode === ErrorCode.none ? offsets?.get(topic?.name ?? name, partitionIndex) : undefined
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

/** All that the group has committed, as far as the client may know of it. */
const everything = (groupId: string, { client }: Call): ReadonlyArray<Wanted> =>
  [...(client.groups.group(groupId)?.offsets.topics() ?? [])].flatMap(([name, partitions]) => {
    const topic = client.topics.get(name)
    if (topic === undefined || !maySeeOffsets(quietly(client), topic)) return []
    return [{ name, topicId: client.topics.uuidOf(topic), partitionIndexes: [...partitions.keys()] }]
  })

/** Each topic and partition once: an offset may have 4,096 characters of metadata. */
const merged = (topics: ReadonlyArray<Wanted>): ReadonlyArray<Wanted> => {
  const byTopic = new Map<string, { readonly topic: Wanted; readonly indexes: Set<number> }>()
  for (const topic of topics) {
    const key = topic.name || topic.topicId
    const one = byTopic.get(key) ?? { topic, indexes: new Set() }
    byTopic.set(key, one)
    for (const index of topic.partitionIndexes) one.indexes.add(index)
  }
  return Array.from(byTopic.values(), ({ indexes, topic }) => ({ ...topic, partitionIndexes: [...indexes] }))
}

const noMember: { readonly memberId: string | null; readonly memberEpoch: number } = { memberId: null, memberEpoch: -1 }

const fetchGroup = (groupId: string, topics: ReadonlyArray<Wanted> | null, call: Call, member = noMember): GroupAnswer => {
  const problem = call.client.groups.group(groupId)?.modern?.fetchProblem(member.memberId ?? undefined, member.memberEpoch)
  const errorCode = groupProblem(call.client, groupId, "describe") ?? (problem && ErrorCode[problem])
  const offsets = call.client.groups.group(groupId)?.offsets
  return errorCode === undefined
    ? {
        groupId,
        topics: (topics === null ? everything(groupId, call) : merged(topics)).map((wanted) => fetchTopic(offsets, wanted, call))
      }
    : { groupId, topics: [], errorCode }
}

const unstable = { committedOffset: -1, committedLeaderEpoch: -1, metadata: "", errorCode: ErrorCode.unstableOffsetCommit }

/**
 * After a bare NOT_COORDINATOR, librdkafka finds the new coordinator but never asks it, so a consumer that uses `assign()` waits for ever.
 * It does ask again for partitions that are marked as unstable. Other clients read the error of the group first.
 */
const withRetriedPartitions = (answer: GroupAnswer, topics: ReadonlyArray<Wanted> | null): GroupAnswer => ({
  ...answer,
  topics: merged(topics ?? []).map(({ name, partitionIndexes, topicId }) => ({
    name,
    topicId,
    partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, ...unstable }))
  }))
})

/** Offsets that a transaction may be about to replace are held back [KIP-447]. The consumer asks again. */
const stableOnly = (transactions: TransactionsService, answer: GroupAnswer, { client, version }: Call): GroupAnswer => {
  const { tenant } = client.principal
  const host = transactions.hostOf(tenant, answer.groupId)
  const isLoading = host?.isLoading(tenant) !== false
  const pending = host?.openByTenant.get(tenant)?.pending
  const topics = answer.topics.map((topic) => {
    const name = version >= byIdSince ? (client.topics.byUuid(topic.topicId)?.name ?? "") : topic.name
    const isUnstable = (index: number) => isLoading || pending?.has(answer.groupId, name, index) === true
    const partitions = topic.partitions.map((one) =>
      one.errorCode === ErrorCode.none && isUnstable(one.partitionIndex) ? { ...one, ...unstable } : one
    )
    return { ...topic, partitions }
  })
  return { ...answer, topics }
}

/** All offsets are read in one turn, and a long list of them is encoded in steps. */
const encodedIfLong = (answer: GroupAnswer, call: Call): GroupAnswer | Effect.Effect<GroupAnswer> => {
  if (answer.topics.reduce((count, { partitions }) => count + partitions.length, 0) <= elementsAtOnceMax) return answer
  const path = call.version >= 8 ? ["groups", "topics"] : ["topics"]
  return Effect.map(encodeInSteps(call, table, path, answer.topics), (topics) => ({ ...answer, topics }))
}

export const offsetFetch = apiWith(table, Transactions, ({ groupId, groups, requireStable, topics }, call, transactions) => {
  const shown = (answer: GroupAnswer, wanted: ReadonlyArray<Wanted> | null): GroupAnswer => {
    if (!requireStable) return answer
    const hasMoved = answer.errorCode === ErrorCode.notCoordinator
    return hasMoved ? withRetriedPartitions(answer, wanted) : stableOnly(transactions, answer, call)
  }
  if (call.version >= 8) {
    return answerList(call, table, {
      field: "groups",
      rest: {},
      items: groups,
      each: (one) => encodedIfLong(shown(fetchGroup(one.groupId, one.topics, call, one), one.topics), call)
    })
  }
  const wanted = topics?.map((topic) => ({ ...topic, topicId: "" })) ?? null
  const answer = shown(fetchGroup(groupId, wanted, call), wanted)
  const { errorCode } = answer
  if (errorCode === undefined || call.version >= 2) return encodedIfLong(answer, call)
  // Version 1 has no field for the error of a group.
  const refused = (partitionIndex: number) => ({ partitionIndex, committedOffset: -1, metadata: "", errorCode })
  return { topics: (topics ?? []).map(({ name, partitionIndexes }) => ({ name, partitions: partitionIndexes.map(refused) })) }
})

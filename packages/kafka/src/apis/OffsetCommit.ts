/**
 * OffsetCommit: how far a group has read, answered when it is durable.
 */
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Effect from "effect/Effect"
import { apiWith, type Call } from "../requests/Api.js"
import { ApiTable, type RequestOf, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, between, int16, int32, int64, nullable, optional, since, string, uuid } from "../codec/Field.js"
import { auditCommits } from "../admin/auditCommits.js"
import { checkOffsets } from "../requests/groups/checkOffsets.js"
import { encodeInSteps } from "../requests/encodeInSteps.js"
import { type OffsetCommit, offsetRecord } from "../groups/Group.js"
import { groupProblem } from "../access/groupRights.js"
import { GroupOffsets } from "../groups/core/GroupOffsets.js"
import { isStorable } from "../groups/core/GroupRecords.js"
import { exceedsCommitLimit } from "../groups/GroupMemory.js"
import { limitNames } from "../groups/core/limitNames.js"
import { limits } from "../limits.js"
import { traceCommit } from "../fetch/observeConsumer.js"
import { PendingAnswer } from "../requests/PendingAnswer.js"
import { mayRead, quietly } from "../access/rights.js"

export const table = new ApiTable({
  key: 8,
  name: "OffsetCommit",
  // Kafka 4 has dropped 1, with which older versions of Sarama commit whatever a broker advertises.
  versions: [1, 10],
  flexibleSince: 8,
  request: {
    groupId: string,
    generationIdOrMemberEpoch: optional(int32, -1),
    memberId: string,
    groupInstanceId: since(7, optional(nullable(string), null)),
    retentionTimeMs: between(2, 4, optional(int64, -1)),
    topics: array({
      name: between(0, 9, string),
      topicId: since(10, uuid),
      partitions: array({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: since(6, optional(int32, -1)),
        commitTimestamp: between(1, 1, optional(int64, -1)),
        committedMetadata: nullable(string)
      })
    })
  },
  response: {
    throttleTimeMs: since(3, optional(int32)),
    topics: array({
      name: between(0, 9, string),
      topicId: since(10, uuid),
      partitions: array({ partitionIndex: int32, errorCode: int16 })
    })
  }
})

const byIdSince = 10
const groupNotFoundSince = 9

/** A request with more partitions is handled in steps. */
const partitionsAtOnceMax = 4096
/** Topics and partitions that one step checks, unless one topic has more. */
const elementsPerStep = 256
/** The most that a batch adds to the key and the value of an offset. */
const recordFrameBytes = 12
/** How often a commit is checked in steps, if its topics or rights keep changing meanwhile. */
const attemptsMax = 3

type Request = RequestOf<typeof table>
type Checked = ReturnType<typeof checkOffsets>
type AuditCommit = Effect.Success<typeof auditCommits>

const check = ({ groupId, topics }: Pick<Request, "groupId" | "topics">, { client, version }: Call): Checked =>
  checkOffsets(topics, { refusal: groupProblem(client, groupId), isById: version >= byIdSince }, client)

/** Names the limit that has refused a commit, for the log. */
const exceededLimit = (groupId: string, commits: ReadonlyArray<OffsetCommit>): string => {
  if (!exceedsCommitLimit(new GroupOffsets(Buffer.byteLength(groupId)), commits)) return limitNames.memory
  return `${commits[0].record === undefined ? limits.commitBytesMax : limits.encodedCommitBytesMax} bytes in one commit`
}

/** Returns the error code for the whole commit, or undefined if `done` will get it. */
const store = (
  { generationIdOrMemberEpoch: generation, groupId, groupInstanceId, memberId }: Request,
  call: Call,
  { commits, reachesGroup }: Checked,
  auditCommit: AuditCommit,
  done: (errorCode: number) => void
): number | undefined => {
  const { client, version } = call
  if (!reachesGroup) return ErrorCode.none
  if (version >= groupNotFoundSince && generation >= 0 && client.groups.group(groupId) === undefined)
    return ErrorCode.groupIdNotFound
  const identity = { memberId, instanceId: groupInstanceId ?? undefined, generation }
  const audit = auditCommit?.(call, groupId, commits, generation >= 0)
  const problem = client.groups.commit(groupId, identity, commits, (error) => {
    if (error !== undefined)
      return done(error.reason === "too-large" ? ErrorCode.invalidCommitOffsetSize : ErrorCode.coordinatorNotAvailable)
    audit?.()
    traceCommit(call, groupId, commits)
    done(ErrorCode.none)
  })
  if (problem === "invalidCommitOffsetSize")
    call.log("warn", "a consumer group has no room for offsets", { groupId, limit: exceededLimit(groupId, commits) })
  if (problem === "coordinatorNotAvailable")
    call.log("warn", "a tenant has no room for another consumer group", { groupId, limit: limitNames.groups })
  return problem && ErrorCode[problem]
}

function* withRecords(groupId: string, commits: ReadonlyArray<OffsetCommit>): Generator<void, Array<OffsetCommit>> {
  const encoded: Array<OffsetCommit> = []
  // The coordinator refuses a larger commit, which must not take its memory here either.
  let leftBytes = isStorable(groupId) ? limits.encodedCommitBytesMax : 0
  for (const commit of commits) {
    const record = leftBytes > 0 ? offsetRecord(groupId, commit) : undefined
    leftBytes -= recordFrameBytes + (record?.[0].length ?? 0) + (record?.[1]?.length ?? 0)
    encoded.push({ topic: commit.topic, partition: commit.partition, committed: commit.committed, record })
    if (encoded.length % 64 === 0) yield
  }
  return encoded
}

/** During the steps, the group may have moved to another node, the client may have lost a right, or a topic may have been replaced. */
const isStillValid = (groupId: string, commits: ReadonlyArray<OffsetCommit>, { client }: Call): boolean => {
  const looking = quietly(client)
  if (groupProblem(looking, groupId) !== undefined) return false
  return commits.every(({ committed, topic: name }, at) => {
    if (at > 0 && commits[at - 1].topic === name) return true
    const topic = client.topics.get(name)
    return topic !== undefined && topic.topicId === committed.topicId && mayRead(looking, topic)
  })
}

function* stepsOf(topics: Request["topics"]): Generator<Request["topics"]> {
  let [from, elements] = [0, 0]
  for (let to = 1; to <= topics.length; to++) {
    elements += 1 + topics[to - 1].partitions.length
    if (elements < elementsPerStep && to < topics.length) continue
    yield topics.slice(from, to)
    from = to
    elements = 0
  }
}

function* checkAndEncode({ groupId, topics }: Request, call: Call): Generator<void, Checked> {
  const parts: Array<Checked> = []
  const commits: Array<OffsetCommit> = []
  for (const some of stepsOf(topics)) {
    const part = check({ groupId, topics: some }, call)
    parts.push(part)
    for (const commit of part.commits) commits.push(commit)
    yield
  }
  return {
    commits: yield* withRecords(groupId, commits),
    reachesGroup: parts.some(({ reachesGroup }) => reachesGroup),
    answerWith: (errorCode) => {
      // `flatMap` would take 50 ms for 100,000 topics.
      const answers: ReturnType<Checked["answerWith"]>["topics"] = []
      for (const part of parts) answers.push(...part.answerWith(errorCode).topics)
      return { topics: answers }
    }
  }
}

const checkInSteps = Effect.fnUntraced(function* (request: Request, call: Call) {
  yield* nextTurnOf("kafka.offset-commit")
  const checked = yield* inSteps("kafka.offset-commit", () => checkAndEncode(request, call))
  yield* nextTurnOf("kafka.offset-commit")
  return checked
})

/** The commit is still one write. Like a small one, it is stored even if the client has not waited for the answer. */
const storeInSteps = Effect.fnUntraced(function* (
  request: Request,
  call: Call,
  auditCommit: AuditCommit,
  metadata: MetadataService
) {
  const image = metadata.image()
  let checked: Checked = yield* checkInSteps(request, call)
  // Looking at very many topics again would stall the node. Topics and ACL rules change only with the metadata.
  const rechecked = () => (request.topics.length > partitionsAtOnceMax && metadata.image() === image ? [] : checked.commits)
  for (let attempts = 1; !isStillValid(request.groupId, rechecked(), call); attempts++) {
    // Offsets without their records have the lower limit, so they are encoded again while that is worth it.
    if (attempts < attemptsMax && checked.commits.length > 0) checked = yield* checkInSteps(request, call)
    else {
      checked = check(request, call)
      break
    }
  }
  const stored = new PendingAnswer<number>()
  const refusal = store(request, call, checked, auditCommit, (errorCode) => stored.settle(errorCode))
  if (refusal !== undefined) stored.settle(refusal)
  return { checked, stored }
}, Effect.uninterruptible)

const commitInSteps = Effect.fnUntraced(function* (
  request: Request,
  call: Call,
  auditCommit: AuditCommit,
  metadata: MetadataService
) {
  const { checked, stored } = yield* storeInSteps(request, call, auditCommit, metadata)
  const errorCode = (yield* stored.effect) as number
  yield* nextTurnOf("kafka.offset-commit")
  return { topics: yield* encodeInSteps(call, table, ["topics"], checked.answerWith(errorCode).topics) }
})

export const offsetCommit = apiWith(table, Effect.all([auditCommits, Metadata]), (request, call, [auditCommit, metadata]) => {
  const partitionCount = request.topics.reduce((count, { partitions }) => count + partitions.length, 0)
  if (partitionCount > partitionsAtOnceMax) return commitInSteps(request, call, auditCommit, metadata)
  const checked = check(request, call)
  const answer = new PendingAnswer<ResponseOf<typeof table>>()
  const refusal = store(request, call, checked, auditCommit, (errorCode) => answer.settle(checked.answerWith(errorCode)))
  return refusal === undefined ? answer : checked.answerWith(refusal)
})

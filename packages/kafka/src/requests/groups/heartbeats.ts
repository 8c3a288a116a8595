/**
 * What ConsumerGroupHeartbeat and ShareGroupHeartbeat have in common: rights, the way to the coordinator, and the answer.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { sortInSteps } from "@effectmq/runtime/scheduler/sortInSteps"
import * as Effect from "effect/Effect"
import type { Call } from "../Api.js"
import { ErrorCode } from "../../codec/ErrorCode.js"
import { array, int16, int32, nullable, optional, type Sent, string, struct, uuid } from "../../codec/Field.js"
import { Struct } from "../../codec/Struct.js"
import { groupProblem } from "../../access/groupRights.js"
import { isRefusedByName, maySeeOffsets } from "../../access/rights.js"
import { elementsAtOnceMax, encodeInSteps } from "../encodeInSteps.js"
import { nextTurn, runInTurns } from "../turns.js"
import type { HeartbeatRequest, HeartbeatResult, Refusal } from "../../groups/core/Heartbeat.js"
import { type PartitionKey, topicsOf } from "../../groups/core/PartitionKey.js"

export const topicPartitions = array({ topicId: uuid, partitions: array(int32) })

export const heartbeatResponse = {
  throttleTimeMs: optional(int32),
  errorCode: int16,
  errorMessage: optional(nullable(string), null),
  memberId: optional(nullable(string), null),
  memberEpoch: optional(int32),
  heartbeatIntervalMs: optional(int32),
  assignment: optional(nullable(struct({ topicPartitions })), null)
}

const responseTable = { flexibleSince: 0, response: new Struct(heartbeatResponse) }

type Response = Sent<typeof heartbeatResponse>

/** Of a message that may quote what the client sent. */
const messageCharactersMax = 1000
/** Work units of finding a topic and checking it. */
export const lookupUnits = 8
/** Work units of one step of `sortInSteps`. */
const sortUnits = 1024
/** With so many topics and partitions, the coordinator's work and the answer each begin a turn. */
const largeEntriesMin = 5000

/** The first use of the tenant's list of topics builds it, so that gets a turn too. */
const turnBefore = (call: Call, entries: number): Effect.Effect<void> => {
  if (entries < largeEntriesMin) return Effect.void
  const listTopics = Effect.sync(() => call.client.topics.list())
  return Effect.all([nextTurn(call), listTopics, nextTurn(call)], { discard: true })
}

const entriesOf = ({
  matchedNames,
  owned,
  topicNames
}: Pick<HeartbeatRequest, "matchedNames" | "owned" | "topicNames">): number =>
  (matchedNames?.length ?? 0) + (owned?.size ?? 0) + (topicNames?.length ?? 0)

export const refuseHeartbeat = (call: Call, groupId: string, errorCode: number, message: string): Response => {
  const reason = message.slice(0, messageCharactersMax)
  call.log("info", "a heartbeat of a group member is refused", { groupId, errorCode, reason })
  return { errorCode, errorMessage: reason }
}

type Names = ReadonlyArray<string>

function* firstDenied({ client }: Call, names: Names): Generator<number, string | undefined> {
  for (const name of names) {
    const topic = client.topics.get(name)
    if (topic === undefined ? isRefusedByName(client, "describe", name) : !maySeeOffsets(client, topic)) return name
    yield lookupUnits
  }
  return undefined
}

/** The coordinator would sort a long list in one turn. */
const sortedAhead = (call: Call, names: Names): Effect.Effect<Names> => {
  if (names.length <= elementsAtOnceMax) return Effect.succeed(names)
  const sorting = sortInSteps(names, (left, right) => (left < right ? -1 : Number(left > right)))
  return Effect.map(runInTurns(call, sorting, sortUnits), (sorted) =>
    sorted.filter((name, at) => at === 0 || name !== sorted[at - 1])
  )
}

/** Refuses the heartbeat, or continues with the names of its topics. */
export const withAccess = (
  call: Call,
  groupId: string,
  topicNames: Names | null,
  proceed: (topicNames: Names | undefined) => Effect.Effect<Response>
): Response | Effect.Effect<Response> => {
  const errorCode = groupProblem(call.client, groupId)
  if (errorCode === ErrorCode.notCoordinator) return { errorCode }
  if (errorCode !== undefined)
    return refuseHeartbeat(call, groupId, errorCode, `not authorized to subscribe to $groups/${groupId}`)
  if (topicNames === null) return proceed(undefined)
  return Effect.flatMap(runInTurns(call, firstDenied(call, topicNames)), (denied) => {
    if (denied === undefined) return Effect.flatMap(sortedAhead(call, topicNames), proceed)
    const message = `not authorized to read the topic ${denied}`
    return Effect.succeed(refuseHeartbeat(call, groupId, ErrorCode.topicAuthorizationFailed, message))
  })
}

function* topicPartitionsOf({ client }: Call, assigned: ReadonlyArray<PartitionKey>) {
  for (const [topicId, partitions] of topicsOf(assigned)) yield { topicId: client.topics.uuidOf({ topicId }), partitions }
}

const responseOf = (call: Call, { assigned, epoch, memberId }: HeartbeatResult, intervalMs: number): Effect.Effect<Response> => {
  const heartbeatIntervalMs = epoch < 0 ? 0 : intervalMs
  const response = { errorCode: ErrorCode.none, memberId, memberEpoch: epoch, heartbeatIntervalMs, assignment: null }
  if (assigned === undefined) return Effect.succeed(response)
  const topics = topicPartitionsOf(call, assigned)
  if (assigned.length < largeEntriesMin) return Effect.succeed({ ...response, assignment: { topicPartitions: [...topics] } })
  return nextTurn(call).pipe(
    Effect.andThen(encodeInSteps(call, responseTable, ["assignment", "topicPartitions"], topics)),
    Effect.map((topicPartitions) => ({ ...response, assignment: { topicPartitions } }))
  )
}

export const answerHeartbeat = (
  call: Call,
  groupId: string,
  given: Omit<HeartbeatRequest, "clientHost" | "clientId">,
  heartbeatIntervalMs: number
): Effect.Effect<Response> =>
  awaitCallback<HeartbeatResult | Refusal>((resume) => {
    const { client, clientId, session } = call
    const request = { ...given, clientId, clientHost: `/${session.connection.remoteAddress}` }
    client.groups.modernHeartbeat(groupId, request, (result) => resume(Effect.succeed(result)))
    // The connection pays for an assignment that its heartbeat has caused.
    session.budget.charge(0)
  }).pipe(
    (ask) => Effect.andThen(turnBefore(call, entriesOf(given)), ask),
    Effect.flatMap((result) =>
      "error" in result
        ? Effect.succeed(refuseHeartbeat(call, groupId, ErrorCode[result.error], result.message))
        : responseOf(call, result, heartbeatIntervalMs)
    )
  )

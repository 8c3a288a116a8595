/**
 * What ConsumerGroupHeartbeat and ShareGroupHeartbeat have in common: rights, the way to the coordinator, and the answer.
 */
import * as Effect from "effect/Effect"
import type { Call } from "../../Api.js"
import { ErrorCode } from "../../codec/ErrorCode.js"
import { array, int16, int32, nullable, optional, type Sent, string, struct, uuid } from "../../codec/Field.js"
import { groupProblem } from "../../groups/groupRights.js"
import { isRefusedByName, maySeeOffsets } from "../../topics/rights.js"
import { nextTurn, visitInTurns } from "../turns.js"
import type { HeartbeatRequest, HeartbeatResult, Refusal } from "./core/Heartbeat.js"
import { indexOfKey, sortedKeys, topicIdOfKey } from "./core/PartitionKey.js"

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

type Response = Sent<typeof heartbeatResponse>

/** Of a message that may quote what the client sent. */
const messageCharactersMax = 1000
const assignedKeyUnits = 4
/** With so many topics and partitions, the coordinator's work and the encoding of the answer each begin a turn. */
const largeEntriesMin = 5000

const turnBefore = (call: Call, entries: number): Effect.Effect<void> =>
  entries < largeEntriesMin ? Effect.void : nextTurn(call)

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

/** undefined: the client may go on. */
export const accessRefusal = (call: Call, groupId: string, topicNames: ReadonlyArray<string> | null): Response | undefined => {
  const { client } = call
  const errorCode = groupProblem(client, groupId)
  if (errorCode === ErrorCode.notCoordinator) return { errorCode }
  if (errorCode !== undefined)
    return refuseHeartbeat(call, groupId, errorCode, `not authorized to subscribe to $groups/${groupId}`)
  const denied = topicNames?.find((name) => {
    const topic = client.topics.get(name)
    return topic === undefined ? isRefusedByName(client, "describe", name) : !maySeeOffsets(client, topic)
  })
  return denied === undefined
    ? undefined
    : refuseHeartbeat(call, groupId, ErrorCode.topicAuthorizationFailed, `not authorized to read the topic ${denied}`)
}

const responseOf = (call: Call, { assigned, epoch, memberId }: HeartbeatResult, intervalMs: number): Effect.Effect<Response> => {
  const heartbeatIntervalMs = epoch < 0 ? 0 : intervalMs
  const response = { errorCode: ErrorCode.none, memberId, memberEpoch: epoch, heartbeatIntervalMs, assignment: null }
  if (assigned === undefined) return Effect.succeed(response)
  const topicPartitions: Array<{ readonly topicId: string; readonly partitions: Array<number> }> = []
  let lastId: number | undefined
  const visit = visitInTurns(call, sortedKeys(assigned), (key) => {
    const topicId = topicIdOfKey(key)
    if (topicId === lastId) topicPartitions[topicPartitions.length - 1].partitions.push(indexOfKey(key))
    else topicPartitions.push({ topicId: call.client.topics.uuidOf({ topicId }), partitions: [indexOfKey(key)] })
    lastId = topicId
    return assignedKeyUnits
  })
  return Effect.as(Effect.zipRight(visit, turnBefore(call, assigned.length)), { ...response, assignment: { topicPartitions } })
}

export const answerHeartbeat = (
  call: Call,
  groupId: string,
  given: Omit<HeartbeatRequest, "clientHost" | "clientId">,
  heartbeatIntervalMs: number
): Effect.Effect<Response> =>
  Effect.async<HeartbeatResult | Refusal>((resume) => {
    const { client, clientId, session } = call
    const request = { ...given, clientId, clientHost: `/${session.connection.remoteAddress}` }
    client.groups.modernHeartbeat(groupId, request, (result) => resume(Effect.succeed(result)))
    // The connection pays for an assignment that its heartbeat has caused.
    session.budget.charge(0)
  }).pipe(
    (ask) => Effect.zipRight(turnBefore(call, entriesOf(given)), ask),
    Effect.flatMap((result) =>
      "error" in result
        ? Effect.succeed(refuseHeartbeat(call, groupId, ErrorCode[result.error], result.message))
        : responseOf(call, result, heartbeatIntervalMs)
    )
  )

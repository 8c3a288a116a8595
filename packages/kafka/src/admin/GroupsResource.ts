/**
 * `/groups`: the consumer groups of Kafka clients, and how far they are.
 */
import { handle } from "@effectmq/admin/http/handle"
import { kafkaRoutes } from "@effectmq/schemas/admin/routes/kafkaRoutes"
import type { GroupOperations, GroupRefused, ResetTarget } from "../groups/GroupOperations.js"
import type { GroupProgress } from "../groups/lag/LagReader.js"
import type { Group } from "../groups/Group.js"
import { overviewOf } from "../groups/GroupOverview.js"
import type { GroupSummary, GroupView, ResetGroupBody } from "@effectmq/schemas/admin/Groups"
import { resetProblem, resetStates } from "@effectmq/schemas/admin/offsetReset"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import {
  AdminError,
  audited,
  badRequest,
  done,
  knownTenant,
  okList,
  okWithLists,
  tenant
} from "@effectmq/admin/http/AdminRequest"
import { ConsumerGroups } from "./ConsumerGroups.js"
import { namesOf } from "@effectmq/admin/http/NamePages"

const statusByReason: Readonly<Record<GroupRefused["reason"], number>> = {
  unknownGroup: 404,
  unknownTopic: 404,
  inUse: 409,
  outdated: 412,
  unavailable: 503
}

const errorByReason: Readonly<Record<GroupRefused["reason"], string>> = {
  unknownGroup: "UnknownGroup",
  unknownTopic: "UnknownTopic",
  inUse: "GroupInUse",
  outdated: "PreviewOutdated",
  unavailable: "StorageError"
}

const refused = ({ message, reason }: GroupRefused) =>
  new AdminError({ status: statusByReason[reason], error: errorByReason[reason], message })

const groupsOf = (tenantId: string) =>
  Effect.flatMap(ConsumerGroups, (groups) =>
    Effect.mapError(groups.groups(tenantId), () => {
      const message = "the groups of this tenant cannot be read now"
      return new AdminError({ status: 503, error: "StorageError", message })
    })
  )

const summaryOf = (tenantId: string, group: Group, { lag, unavailable }: Omit<GroupProgress, "partitions">): GroupSummary => {
  const { members, state, type } = overviewOf(group)
  const missing = unavailable.length === 0 ? {} : { unavailable }
  return { tenant: tenantId, group: group.classic.groupId, type, state, members: members.length, lag, ...missing }
}

/** A member can have 100,000 topics. The group is read in the first step. */
function* viewOf(
  tenantId: string,
  operations: GroupOperations,
  group: Group,
  progress: GroupProgress
): Generator<void, GroupView> {
  const summary = summaryOf(tenantId, group, progress)
  const { generation, members, protocol = null } = overviewOf(group)
  const assignments = yield* operations.assignmentsInSteps(group)
  const memberList = members.map(({ clientHost, clientId, instanceId = null, memberId }) => ({
    memberId,
    instanceId,
    clientId,
    address: clientHost.replace(/^\//, ""),
    assignment: assignments.get(memberId)
  }))
  const partitions: Array<GroupView["partitions"][number]> = []
  for (const { committedMs, endOffset, lag, offset, partition, topic } of progress.partitions) {
    partitions.push({ topic, partition, offset, endOffset, lag, committedAtMs: committedMs })
    yield
  }
  return { ...summary, generation, protocol, memberList, partitions }
}

const listGroups = handle(kafkaRoutes, "GET /groups", function* (request) {
  const wished = yield* request.query()
  const tenantId = yield* knownTenant(wished.tenant)
  const operations = yield* groupsOf(tenantId)
  const isWanted = ({ offsets }: Group) => wished.topic === undefined || offsets.topics().has(wished.topic)
  const groups = yield* namesOf(operations.coordinator.groups(), ({ classic }) => classic.groupId, wished, isWanted)
  const summaries: Array<GroupSummary> = []
  yield* operations.lagReader().forEach(groups, (group, lags) => summaries.push(summaryOf(tenantId, group, lags)))
  return yield* okList(summaries.sort((a, b) => (a.group < b.group ? -1 : 1)))
})

const view = (tenantId: string, operations: GroupOperations, groupId: string) =>
  Effect.gen(function* () {
    const group = yield* Effect.mapError(operations.find(groupId), refused)
    const progress = yield* operations.reachableProgress(group)
    return yield* okWithLists(yield* inSteps("kafka.groups-api", () => viewOf(tenantId, operations, group, progress)))
  })

const showGroup = handle(kafkaRoutes, "GET /groups/:group", function* (request) {
  const tenantId = yield* tenant
  return yield* view(tenantId, yield* groupsOf(tenantId), request.params.group)
})

const targetOf = (wished: ResetGroupBody): Effect.Effect<ResetTarget, AdminError> => {
  const problem = resetProblem(wished)
  if (problem !== undefined) return Effect.fail(badRequest(problem))
  const { shift = 0, timeMs, to } = wished
  if (to !== undefined) return Effect.succeed(typeof to === "number" ? { to: "offset", offset: to } : { to })
  return Effect.succeed(timeMs === undefined ? { to: "shift", shift } : { to: "time", timeMs })
}

const changesOf = Effect.fnUntraced(function* (operations: GroupOperations, groupId: string, wished: ResetGroupBody) {
  const preview = operations.previewReset(groupId, wished.topic, yield* targetOf(wished), wished.only?.partitions)
  const changes = yield* Effect.mapError(preview, refused)
  if (wished.shift !== undefined && changes.length === 0)
    return yield* badRequest(`the group ${groupId} has no offset to shift there`)
  return changes
})

const resetGroup = handle(kafkaRoutes, "POST /groups/:group/reset", function* (request) {
  const tenantId = yield* tenant
  const groupId = request.params.group
  const wished = yield* request.body()
  const target = yield* targetOf(wished)
  const operations = yield* groupsOf(tenantId)
  if (wished.shift !== undefined) yield* changesOf(operations, groupId, wished)
  const changes = yield* Effect.mapError(
    operations.reset(groupId, wished.topic, target, wished.only?.partitions, wished.confirmed),
    refused
  )
  yield* audited(tenantId, "group-reset", groupId, undefined, resetStates(changes))
  return yield* view(tenantId, operations, groupId)
})

const previewReset = handle(kafkaRoutes, "POST /groups/:group/reset/preview", function* (request) {
  const operations = yield* groupsOf(yield* tenant)
  return yield* okList(yield* changesOf(operations, request.params.group, yield* request.body()))
})

const deleteGroup = handle(kafkaRoutes, "DELETE /groups/:group", function* (request) {
  const tenantId = yield* tenant
  const groupId = request.params.group
  const operations = yield* groupsOf(tenantId)
  yield* Effect.mapError(operations.remove(groupId), refused)
  yield* audited(tenantId, "group-delete", groupId)
  return done
})

export const handlers = [listGroups, showGroup, resetGroup, previewReset, deleteGroup]

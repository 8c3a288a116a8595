/**
 * DeleteGroups: groups that nobody is in go, with their offsets.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as Effect from "effect/Effect"
import { apiWith, type Call } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, optional, string } from "../codec/Field.js"
import { type AuditChange, auditChanges } from "../admin/auditChanges.js"
import { groupProblem } from "../access/groupRights.js"
import { removeGroup } from "../groups/removeGroup.js"
import { pendingOf } from "../transactions/pendingOf.js"
import { Transactions, type TransactionsService } from "../transactions/Transactions.js"
import { forEachInTurns } from "../requests/turns.js"

const table = new ApiTable({
  key: 42,
  name: "DeleteGroups",
  versions: [0, 2],
  flexibleSince: 2,
  request: { groupsNames: array(string) },
  response: { throttleTimeMs: optional(int32), results: array({ groupId: string, errorCode: int16 }) }
})

/** They share a sync of the disk. */
const groupsAtOnce = 64

const remove = (groupId: string, call: Call, audit: AuditChange, transactions: TransactionsService): Effect.Effect<number> =>
  awaitCallback((resume) => {
    const { client } = call
    const refusal = groupProblem(client, groupId, "delete")
    if (refusal !== undefined) return resume(Effect.succeed(refusal))
    const pending = pendingOf(transactions, client.principal.tenant, groupId)
    if (pending === "loading") return resume(Effect.succeed(ErrorCode.coordinatorLoadInProgress))
    const problem = removeGroup(client.groups, pending, groupId, (error) => {
      if (error === undefined) audit(call, "group-delete", groupId)
      resume(Effect.succeed(error === undefined ? ErrorCode.none : ErrorCode.coordinatorNotAvailable))
    })
    if (problem !== undefined) resume(Effect.succeed(ErrorCode[problem]))
  })

export const deleteGroups = apiWith(
  table,
  Effect.all([auditChanges, Transactions]),
  ({ groupsNames }, call, [audit, transactions]) =>
    forEachInTurns(
      call,
      new Set(groupsNames),
      (groupId) => Effect.map(remove(groupId, call, audit, transactions), (errorCode) => ({ groupId, errorCode })),
      groupsAtOnce
    ).pipe(Effect.map((results) => ({ results })))
)

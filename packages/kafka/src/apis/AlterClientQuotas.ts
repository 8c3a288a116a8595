/**
 * AlterClientQuotas: sets and removes byte rates of users and client ids, in the client's tenant.
 */
import { type QuotaEntity, quotaName } from "@effectmq/schemas/metadata/Configs"
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable, type RequestOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, float64, int16, int32, nullable, optional, string } from "../codec/Field.js"
import { Administration, failed, notAdministrator, type Outcome, succeeded } from "../admin/Administration.js"
import { quotaKeys } from "../sessions/ByteRates.js"
import { answerList } from "../requests/answerList.js"
import { repeatsIn } from "../requests/repeats.js"

const entity = array({ entityType: string, entityName: nullable(string) })

const table = new ApiTable({
  key: 49,
  name: "AlterClientQuotas",
  versions: [0, 1],
  flexibleSince: 1,
  request: { entries: array({ entity, ops: array({ key: string, value: float64, remove: bool }) }), validateOnly: bool },
  response: { throttleTimeMs: optional(int32), entries: array({ errorCode: int16, errorMessage: nullable(string), entity }) }
})

type Entry = RequestOf<typeof table>["entries"][number]

const entityOf = ({ entity }: Entry): QuotaEntity => ({
  user: entity.find(({ entityType }) => entityType === "user")?.entityName,
  clientId: entity.find(({ entityType }) => entityType === "client-id")?.entityName
})

const problemOf = (entry: Entry): string | undefined => {
  const names = Object.values(entityOf(entry)).filter((name) => name !== undefined)
  if (names.length === 0 || names.length !== entry.entity.length) return "a quota is for a user, a client-id, or both"
  if (names.some((name) => name === "" || name?.length > 256)) return "a name has 1 to 256 characters"
  if (entry.ops.some(repeatsIn(entry.ops, ({ key }) => key))) return "duplicate quota"
  for (const { key, remove, value } of entry.ops) {
    if (!quotaKeys.some((known) => known === key)) return `the quotas are ${quotaKeys.join(" and ")}, not ${key}`
    if (!remove && !(Number.isInteger(value) && value > 0)) return `${key} must be a whole number above 0`
  }
  return undefined
}

export const alterClientQuotas = apiWith(table, Administration, ({ entries, validateOnly }, call, admin) => {
  const alter = (entry: Entry): Effect.Effect<Outcome> => {
    if (!admin.mayAdministerTenant(call.client, "alter-configs")) return Effect.succeed(notAdministrator)
    const problem = problemOf(entry)
    if (problem !== undefined) return Effect.succeed(failed(ErrorCode.invalidRequest, problem))
    if (validateOnly) return Effect.succeed(succeeded)
    const name = quotaName(entityOf(entry))
    const values = entry.ops.flatMap(({ key, remove, value }) => (remove ? [] : [{ key, value: String(value) }]))
    const removed = entry.ops.flatMap(({ key, remove }) => (remove ? [key] : []))
    return admin.submit(
      call,
      { _tag: "ChangeConfigs", tenant: call.client.principal.tenant, kind: "quota", name, values, removed },
      { change: "quota-set", target: name, detail: JSON.stringify({ values, removed }) }
    )
  }
  const each = (entry: Entry) => Effect.map(alter(entry), (outcome) => ({ ...outcome, entity: entry.entity }))
  return answerList(call, table, { field: "entries", rest: {}, items: entries, each })
})

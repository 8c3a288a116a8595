/**
 * DescribeClientQuotas: the quotas of the client's tenant that match a filter.
 */
import { quotaEntityOf } from "@effectmq/schemas/metadata/Configs"
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable, type RequestOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, float64, int16, int32, int8, nullable, optional, string } from "../codec/Field.js"
import { Administration, failed, notAdministrator, succeeded } from "../admin/Administration.js"
import { answerList } from "../requests/answerList.js"
import { logged } from "../requests/logged.js"
import { repeatsIn } from "../requests/repeats.js"

export const table = new ApiTable({
  key: 48,
  name: "DescribeClientQuotas",
  versions: [0, 1],
  flexibleSince: 1,
  request: { components: array({ entityType: string, matchType: int8, match: nullable(string) }), strict: bool },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    errorMessage: nullable(string),
    entries: nullable(
      array({
        entity: array({ entityType: string, entityName: nullable(string) }),
        values: array({ key: string, value: float64 })
      })
    )
  }
})

const matching = { exact: 0, default: 1, any: 2 } as const

const problemOf = ({ components }: RequestOf<typeof table>) => {
  if (components.some(({ entityType }) => !["user", "client-id", "ip"].includes(entityType))) {
    return failed(ErrorCode.unsupportedVersion, "the entity types are user, client-id and ip")
  }
  const isMalformed = components.some(
    ({ match, matchType }) => matchType < 0 || matchType > matching.any || (matchType === matching.exact) === (match === null)
  )
  return isMalformed || components.some(repeatsIn(components, ({ entityType }) => entityType))
    ? failed(ErrorCode.invalidRequest, "the filter names an entity type twice, or its match does not fit its match type")
    : undefined
}

export const describeClientQuotas = apiWith(table, Administration, (request, call, admin) => {
  const problem = admin.mayAdministerTenant(call.client, "describe-configs") ? problemOf(request) : notAdministrator
  if (problem !== undefined) return { ...logged(call, table, problem), entries: null }
  return Effect.flatMap(admin.freshImage, ({ configsByKey }) =>
    answerList(call, table, {
      field: "entries",
      rest: succeeded,
      items: configsByKey.values(),
      each: ({ kind, name, tenant, values }) => {
        if (kind !== "quota" || tenant !== call.client.principal.tenant) return undefined
        const { clientId, user } = quotaEntityOf(name)
        const entity = Object.entries({ user, "client-id": clientId }).flatMap(([entityType, entityName]) =>
          entityName === undefined ? [] : [{ entityType, entityName }]
        )
        const matches = request.components.every(({ entityType, match, matchType }) =>
          entity.some((one) => one.entityType === entityType && (matchType === matching.any || one.entityName === match))
        )
        if (!matches || (request.strict && entity.length !== request.components.length)) return undefined
        return { entity, values: values.map(({ key, value }) => ({ key, value: Number(value) })) }
      }
    })
  )
})

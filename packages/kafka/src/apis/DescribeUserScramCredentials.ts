/**
 * DescribeUserScramCredentials: which SCRAM mechanisms the users of the client's tenant have keys for.
 */
import { userOf } from "@effectmq/metadata/core/image/Image"
import type { User } from "@effectmq/schemas/metadata/User"
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, int8, nullable, optional, string } from "../codec/Field.js"
import { Administration, failed, notAdministrator, succeeded } from "../admin/Administration.js"
import { scramMechanisms } from "../admin/scramMechanisms.js"
import { answerList } from "../requests/answerList.js"
import { logged } from "../requests/logged.js"
import { repeatsIn } from "../requests/repeats.js"

export const table = new ApiTable({
  key: 50,
  name: "DescribeUserScramCredentials",
  versions: [0, 0],
  flexibleSince: 0,
  request: { users: nullable(array({ name: string })) },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    errorMessage: nullable(string),
    results: array({
      user: string,
      errorCode: int16,
      errorMessage: nullable(string),
      credentialInfos: array({ mechanism: int8, iterations: int32 })
    })
  }
})

const credentialsOf = (user: User | undefined) =>
  scramMechanisms.flatMap(({ field, mechanism }) => (user?.[field] ? [{ mechanism, iterations: user[field].iterations }] : []))

export const describeUserScramCredentials = apiWith(table, Administration, ({ users }, call, admin) => {
  if (!admin.mayAdministerTenant(call.client, "describe")) return { ...logged(call, table, notAdministrator), results: [] }
  const { tenant } = call.client.principal
  const named = users?.map(({ name }) => name) ?? []
  const isRepeated = repeatsIn(named, (name) => name)
  return Effect.flatMap(admin.freshImage, (image) => {
    // A user of another tenant is an item without an answer, so that the list can pause there too.
    const all = function* () {
      for (const user of image.usersByName.values()) yield user.tenant === tenant ? user.name : undefined
    }
    const items: Iterable<string | undefined> = named.length > 0 ? new Set(named) : all()
    const each = (user: string | undefined) => {
      if (user === undefined) return undefined
      const refused = (code: number, message: string) => ({ user, ...failed(code, message), credentialInfos: [] })
      if (isRepeated(user)) return refused(ErrorCode.duplicateResource, "duplicate user in the request")
      const credentialInfos = credentialsOf(userOf(image, tenant, user))
      if (credentialInfos.length > 0) return { user, ...succeeded, credentialInfos }
      return named.length === 0 ? undefined : refused(ErrorCode.resourceNotFound, "the user has no SCRAM credentials")
    }
    return answerList(call, table, { field: "results", rest: succeeded, items, each })
  })
})

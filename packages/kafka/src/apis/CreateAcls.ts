/**
 * CreateAcls: adds rules to the client's tenant. A denial goes before all rules and a grant behind them, so that, as in Kafka, a denial wins.
 */
import { positionIn } from "@effectmq/metadata/core/deciders/decideAccess"
import { aclOf } from "@effectmq/metadata/core/image/Image"
import { aclTarget } from "@effectmq/schemas/admin/aclTarget"
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, int8, nullable, optional, since, string } from "../codec/Field.js"
import { aclsDisabled, Administration, failed, notAdministrator, succeeded } from "../admin/Administration.js"
import { ruleOf } from "../admin/aclBindings.js"
import { answerList } from "../requests/answerList.js"

const table = new ApiTable({
  key: 30,
  name: "CreateAcls",
  versions: [0, 3],
  flexibleSince: 2,
  request: {
    creations: array({
      resourceType: int8,
      resourceName: string,
      resourcePatternType: since(1, optional(int8, 3)),
      principal: string,
      host: string,
      operation: int8,
      permissionType: int8
    })
  },
  response: { throttleTimeMs: optional(int32), results: array({ errorCode: int16, errorMessage: nullable(string) }) }
})

export const createAcls = apiWith(table, Administration, ({ creations }, call, admin) => {
  const { tenant } = call.client.principal
  const each = (creation: (typeof creations)[number]) => {
    if (!admin.mayAdministerTenant(call.client, "alter")) return notAdministrator
    if (!admin.usesAcl) return aclsDisabled
    const rule = ruleOf({ ...creation, patternType: creation.resourcePatternType })
    if (typeof rule === "string") return failed(ErrorCode.invalidRequest, rule)
    const acl = aclOf(admin.image(), tenant)
    if (acl.get(rule.id) !== undefined) return succeeded
    const placement = rule.effect === "deny" ? "first" : "last"
    const position = positionIn(acl, rule.id, placement)
    const detail = `${rule.effect} ${aclTarget(rule)} for ${creation.principal} at ${creation.host}`
    return admin.submit(
      call,
      { _tag: "PutAcl", tenant, position, placement, ...rule },
      { change: "acl-put", target: rule.id, detail }
    )
  }
  return Effect.andThen(admin.freshImage, answerList(call, table, { field: "results", rest: {}, items: creations, each }))
})

/**
 * DescribeAcls: the rules of the client's tenant that Kafka has words for.
 */
import { aclRulesOf } from "@effectmq/metadata/core/image/Image"
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { array, int16, int32, int8, nullable, optional, since, string } from "../codec/Field.js"
import { aclsDisabled, Administration, notAdministrator, succeeded } from "../admin/Administration.js"
import {
  type Binding,
  filterFields,
  isUnknownFilter,
  matchesBinding,
  unknownFilter,
  visitBoundRules
} from "../admin/aclBindings.js"
import { answerList, innerList } from "../requests/answerList.js"
import { logged } from "../requests/logged.js"

const acls = array({ principal: string, host: string, operation: int8, permissionType: int8 })

export const table = new ApiTable({
  key: 29,
  name: "DescribeAcls",
  versions: [0, 3],
  flexibleSince: 2,
  request: filterFields,
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    errorMessage: nullable(string),
    resources: array({
      resourceType: int8,
      resourceName: string,
      patternType: since(1, int8),
      acls
    })
  }
})

export const describeAcls = apiWith(table, Administration, (filter, call, admin) => {
  if (!admin.mayAdministerTenant(call.client, "describe")) return { ...logged(call, table, notAdministrator), resources: [] }
  if (!admin.usesAcl) return { ...logged(call, table, aclsDisabled), resources: [] }
  if (isUnknownFilter(filter)) return { ...logged(call, table, unknownFilter), resources: [] }
  return Effect.flatMap(admin.freshImage, (image) => {
    const byResource = new Map<string, Binding & { readonly acls: Array<Binding> }>()
    const collect = visitBoundRules(aclRulesOf(image, call.client.principal.tenant), ({ binding }) => {
      if (!matchesBinding(filter, binding)) return
      const key = `${binding.resourceType} ${binding.patternType} ${binding.resourceName}`
      const resource = byResource.get(key) ?? { ...binding, acls: [] }
      byResource.set(key, resource)
      resource.acls.push(binding)
    })
    return Effect.flatMap(collect, () =>
      answerList(call, table, {
        field: "resources",
        rest: succeeded,
        items: byResource.values(),
        each: (resource) => Effect.map(innerList(call, table, acls, resource.acls), (list) => ({ ...resource, acls: list }))
      })
    )
  })
})

/**
 * DeleteAcls: removes the rules that DescribeAcls shows for each filter.
 */
import { aclRulesOf } from "@effectmq/metadata/core/Image"
import { visitInSteps } from "@effectmq/schemas/Ticks"
import * as Effect from "effect/Effect"
import { apiWith } from "../Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { array, int16, int32, int8, nullable, optional, string } from "../codec/Field.js"
import { Administration, notAdministrator, type Outcome, succeeded } from "../internal/admin/Administration.js"
import {
  type BindingFilter,
  type BoundRule,
  filterFields,
  isUnknownFilter,
  matchesBinding,
  unknownFilter,
  visitBoundRules
} from "../internal/admin/aclBindings.js"
import { answerList } from "../internal/answerList.js"
import { logged } from "../internal/logged.js"
import { charge, forEachInTurns } from "../internal/turns.js"

const table = new ApiTable({
  key: 31,
  name: "DeleteAcls",
  versions: [1, 3],
  flexibleSince: 2,
  request: { filters: array(filterFields) },
  response: {
    throttleTimeMs: optional(int32),
    filterResults: array({
      errorCode: int16,
      errorMessage: nullable(string),
      matchingAcls: array({
        errorCode: int16,
        errorMessage: nullable(string),
        resourceType: int8,
        resourceName: string,
        patternType: int8,
        principal: string,
        host: string,
        operation: int8,
        permissionType: int8
      })
    })
  }
})

export const deleteAcls = apiWith(table, Administration, ({ filters }, call, admin) =>
  Effect.flatMap(admin.freshImage, (image) => {
    const { tenant } = call.client.principal
    const isAllowed = admin.mayAdministerTenant(call.client, "alter")
    const rules: Array<BoundRule> = []
    const collect = visitBoundRules(isAllowed ? aclRulesOf(image, tenant) : [], (rule) => rules.push(rule))
    // Several filters may match one rule.
    const outcomesById = new Map<string, Outcome>()
    const remove = Effect.fnUntraced(function* ({ binding, id }: BoundRule) {
      const outcome =
        outcomesById.get(id) ??
        (yield* admin.submit(call, { _tag: "DeleteAcl", tenant, id }, { change: "acl-delete", target: id }))
      outcomesById.set(id, outcome)
      return { ...binding, ...logged(call, table, outcome) }
    })
    const each = Effect.fnUntraced(function* (filter: BindingFilter) {
      if (!isAllowed || isUnknownFilter(filter)) return { ...(isAllowed ? unknownFilter : notAdministrator), matchingAcls: [] }
      yield* charge(call, rules.length)
      const matching: Array<BoundRule> = []
      yield* visitInSteps(rules, (rule) => {
        if (matchesBinding(filter, rule.binding)) matching.push(rule)
      })
      return { ...succeeded, matchingAcls: yield* forEachInTurns(call, matching, remove, 64) }
    })
    return Effect.zipRight(collect, answerList(call, table, { field: "filterResults", rest: {}, items: filters, each }))
  })
)

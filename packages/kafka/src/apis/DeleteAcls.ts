/**
 * DeleteAcls: removes the rules that DescribeAcls shows for each filter.
 */
import { aclOf, aclRulesOf } from "@effectmq/metadata/core/image/Image"
import { sameRule } from "@effectmq/metadata/core/deciders/preconditions"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { array, int16, int32, int8, nullable, optional, since, string } from "../codec/Field.js"
import { aclsDisabled, Administration, notAdministrator, type Outcome, succeeded } from "../admin/Administration.js"
import {
  type Binding,
  type BindingFilter,
  bindingOf,
  type BoundRule,
  filterFields,
  isUnknownFilter,
  matchesBinding,
  unknownFilter,
  visitBoundRules
} from "../admin/aclBindings.js"
import { answerList, innerList } from "../requests/answerList.js"
import { logged } from "../requests/logged.js"
import { charge, forEachInTurns } from "../requests/turns.js"

const matchingAcls = array({
  errorCode: int16,
  errorMessage: nullable(string),
  resourceType: int8,
  resourceName: string,
  patternType: since(1, int8),
  principal: string,
  host: string,
  operation: int8,
  permissionType: int8
})

const table = new ApiTable({
  key: 31,
  name: "DeleteAcls",
  versions: [0, 3],
  flexibleSince: 2,
  request: { filters: array(filterFields) },
  response: {
    throttleTimeMs: optional(int32),
    filterResults: array({
      errorCode: int16,
      errorMessage: nullable(string),
      matchingAcls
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
    const deletionsById = new Map<string, Binding & Outcome>()
    /** Returns undefined if the rule has been deleted or replaced since it was collected, so that the filter no longer matches it. */
    const remove = Effect.fnUntraced(function* (filter: BindingFilter, id: string) {
      const earlier = deletionsById.get(id)
      if (earlier !== undefined) return matchesBinding(filter, earlier) ? earlier : undefined
      let binding: Binding | undefined
      const outcome = yield* admin.update(call, (latest) => {
        const rule = aclOf(latest, tenant).get(id)
        const current = rule && bindingOf(rule)
        binding = current !== undefined && matchesBinding(filter, current) ? current : undefined
        if (binding === undefined) return succeeded
        const command = { _tag: "DeleteAcl", tenant, id, preconditions: [sameRule(latest, tenant, id)] } as const
        return { command, audited: { change: "acl-delete", target: id } }
      })
      if (binding === undefined) return undefined
      const deletion = { ...binding, ...logged(call, table, outcome) }
      deletionsById.set(id, deletion)
      return deletion
    })
    const each = Effect.fnUntraced(function* (filter: BindingFilter) {
      if (!isAllowed || isUnknownFilter(filter)) return { ...(isAllowed ? unknownFilter : notAdministrator), matchingAcls: [] }
      if (!admin.usesAcl) return { ...aclsDisabled, matchingAcls: [] }
      yield* charge(call, rules.length)
      const matching: Array<BoundRule> = []
      yield* visitInSteps("kafka.delete-acls", rules, (rule) => {
        if (matchesBinding(filter, rule.binding)) matching.push(rule)
      })
      const deletions = yield* forEachInTurns(call, matching, ({ id }) => remove(filter, id), 64)
      const deleted = deletions.filter((deletion) => deletion !== undefined)
      return { ...succeeded, matchingAcls: yield* innerList(call, table, matchingAcls, deleted) }
    })
    return Effect.andThen(collect, answerList(call, table, { field: "filterResults", rest: {}, items: filters, each }))
  })
)

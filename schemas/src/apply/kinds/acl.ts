/**
 * ACL rules and the ACL default. A rule of the file stands for the stored rule with its id or, if it has no id, for one with its content.
 */
import * as Effect from "effect/Effect"
import { aclRuleContent, aclRuleText, generatedAclRuleId, isGeneratedAclRuleId } from "../../admin/aclRuleContent.js"
import { aclTarget } from "../../admin/aclTarget.js"
import type { AclView } from "../../admin/Acl.js"
import type { AclRule } from "../../metadata/AclRule.js"
import { ApplyError } from "../AdminPort.js"
import type { AclEntry } from "../ClusterFile.js"
import { checkName, differenceText, type Kind, type Step } from "../Kind.js"
import { aclPositions } from "./aclPositions.js"

const wordsOf = (rule: AclEntry): string => {
  const who = Object.entries(rule.who).flatMap(([field, value]) => (value === undefined ? [] : [`${field} ${value}`]))
  return `${rule.effect} ${rule.action} ${aclTarget(rule)} for ${who.join(", ") || "everybody"}`
}

const ownDefaultOf = (view: AclView | undefined) => (view?.defaultFrom === "acl" ? view.default : undefined)

/** Pairs each rule of the file with its id, and with its stored rule if there is one. */
const matched = Effect.fnUntraced(function* (entries: ReadonlyArray<AclEntry>, stored: ReadonlyArray<AclRule>) {
  const ids = new Set<string>()
  for (const { id } of entries) {
    if (id === undefined) continue
    yield* checkName(id)
    if (ids.has(id)) return yield* new ApplyError({ message: `the file has the ACL rule ${id} twice` })
    ids.add(id)
  }
  const storedById = new Map(stored.map((rule) => [rule.id, rule]))
  const unclaimedByText = Map.groupBy(
    stored.filter(({ id }) => !ids.has(id)),
    aclRuleText
  )
  return entries.map((wanted) => {
    const id =
      wanted.id ??
      unclaimedByText.get(aclRuleText(wanted))?.shift()?.id ??
      generatedAclRuleId(wanted, (id) => ids.has(id) || storedById.has(id))
    ids.add(id)
    const present = storedById.get(id)
    return { id, position: present?.position, wanted, present }
  })
})

export const acl: Kind = {
  section: "acl",
  export: ({ admin, query }) =>
    Effect.map(admin("GET /acl", { query }), ({ rules }) => ({
      acl: rules.map((rule) => ({ id: isGeneratedAclRuleId(rule.id) ? undefined : rule.id, ...aclRuleContent(rule) }))
    })),
  plan: Effect.fnUntraced(function* ({ admin, entry, isNew, query }) {
    const stored = isNew ? [] : (yield* admin("GET /acl", { query })).rules
    const rules = yield* matched(entry.acl ?? [], stored)
    const positions = aclPositions(rules, stored.at(-1)?.position ?? 0)
    const subject = { tenant: query.tenant, kind: "ACL rule" }
    const [shifts, denials, others]: Array<Array<Step>> = [[], [], []]
    for (const [at, { id, present, wanted }] of rules.entries()) {
      const body = { ...aclRuleContent(wanted), position: positions[at] }
      const run = () => admin("PUT /acl/rules/:id", { params: { id }, query, body })
      const details = present && differenceText({ ...aclRuleContent(present), position: present.position }, body)
      if (present !== undefined && details === undefined) continue
      const step: Step = { ...subject, action: present ? "change" : "create", name: wordsOf(wanted), details, run }
      const group = present && body.position > present.position ? shifts : wanted.effect === "deny" ? denials : others
      group.push(step)
    }
    const kept = new Set(rules.map(({ id }) => id))
    const removals = (effect: AclRule["effect"]) =>
      stored
        .filter((rule) => rule.effect === effect && !kept.has(rule.id))
        .map((rule): Step => {
          const run = () => admin("DELETE /acl/rules/:id", { params: { id: rule.id }, query })
          return { ...subject, action: "remove", name: wordsOf(rule), run }
        })
    // Rules make room from the last one on, so that none overtakes another. A denial comes before, and goes after, the allowances.
    return [...shifts.reverse(), ...denials, ...others, ...removals("allow"), ...removals("deny")]
  })
}

export const aclDefault: Kind = {
  section: "aclDefault",
  export: ({ admin, query }) => Effect.map(admin("GET /acl", { query }), (view) => ({ aclDefault: ownDefaultOf(view) })),
  plan: Effect.fnUntraced(function* ({ admin, entry, isNew, query }) {
    const present = ownDefaultOf(isNew ? undefined : yield* admin("GET /acl", { query }))
    const wanted = entry.aclDefault
    if (wanted === present) return []
    const step: Step = {
      action: wanted === undefined ? "remove" : present === undefined ? "create" : "change",
      tenant: query.tenant,
      kind: "ACL default",
      name: wanted ?? present ?? "",
      run: () => admin("PUT /acl/default", { query, body: { effect: wanted ?? null } })
    }
    return [step]
  })
}

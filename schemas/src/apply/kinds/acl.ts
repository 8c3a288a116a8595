/**
 * ACL rules and the ACL default. A rule of the file stands for the stored rule with its id or, if it has no id, for one with its content.
 *
 * No step decides a request differently from both the earlier rules and the file. The rules are written from the first to the last (see
 * aclPositions.ts), then the default is set, and then rules are removed from the last to the first.
 */
import * as Effect from "effect/Effect"
import { aclRuleContent, aclRuleText, generatedAclRuleId, isGeneratedAclRuleId } from "../../admin/aclRuleContent.js"
import { aclTarget } from "../../admin/aclTarget.js"
import type { AclView, PutAclBody } from "../../admin/Acl.js"
import type { AclRule } from "../../metadata/AclRule.js"
import { ApplyError } from "../AdminPort.js"
import type { AclEntry } from "../ClusterFile.js"
import { checkName, differenceText, type Kind, type Step } from "../Kind.js"
import { aclPositions, precedes, withUnlisted } from "./aclPositions.js"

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

/** Marks the copy that keeps the earlier form of an edited rule in force until the removals. It sorts directly after the rule's own id. */
const earlierFormSuffix = " (earlier form)"

const matchText = (rule: AclEntry): string => aclRuleText({ ...rule, effect: "allow" })

/** The copies for the edited rules that apply to other requests than before, by the id of the edited rule. */
const earlierFormsOf = (listed: Effect.Success<ReturnType<typeof matched>>, stored: ReadonlyArray<AclRule>) => {
  const takenIds = new Set([...listed, ...stored].map(({ id }) => id))
  const copiesById = new Map<string, AclRule>()
  for (const { id, present, wanted } of listed) {
    if (present === undefined || matchText(present) === matchText(wanted)) continue
    let copyId = id
    while (takenIds.has(copyId)) copyId += earlierFormSuffix
    takenIds.add(copyId)
    copiesById.set(id, { ...present, id: copyId })
  }
  return copiesById
}

export const acl: Kind = {
  section: "acl",
  export: ({ admin, query }) =>
    Effect.map(admin("GET /acl", { query }), ({ rules }) => ({
      acl: rules.map((rule) => ({ id: isGeneratedAclRuleId(rule.id) ? undefined : rule.id, ...aclRuleContent(rule) }))
    })),
  plan: Effect.fnUntraced(function* ({ admin, entry, isNew, query }) {
    const stored = isNew ? [] : (yield* admin("GET /acl", { query })).rules
    const listed = yield* matched(entry.acl ?? [], stored)
    const copiesById = earlierFormsOf(listed, stored)
    const earlier = [...stored, ...copiesById.values()].sort((a, b) => (precedes(a, b) ? -1 : 1))
    const rules = withUnlisted<(typeof listed)[number]>(
      listed,
      earlier.map((rule) => ({ id: rule.id, position: rule.position, wanted: rule, present: rule }))
    )
    const positions = aclPositions(rules)
    const subject = { tenant: query.tenant, kind: "ACL rule" }
    const put = (id: string, body: PutAclBody) => admin("PUT /acl/rules/:id", { params: { id }, query, body })
    const writes = rules.flatMap(({ id, present, wanted }, at): ReadonlyArray<Step> => {
      const body = { ...aclRuleContent(wanted), position: positions[at] }
      const details = present && differenceText({ ...aclRuleContent(present), position: present.position }, body)
      if (present !== undefined && details === undefined) return []
      const copy = copiesById.get(id)
      const run = () =>
        Effect.andThen(copy ? put(copy.id, { ...aclRuleContent(copy), position: copy.position }) : Effect.void, put(id, body))
      return [{ ...subject, action: present ? "change" : "create", name: wordsOf(wanted), details, run }]
    })
    const listedIds = new Set(listed.map(({ id }) => id))
    const removals = earlier
      .filter(({ id }) => !listedIds.has(id))
      .map((rule): Step => {
        const run = () => admin("DELETE /acl/rules/:id", { params: { id: rule.id }, query })
        const ofEdit = rule.id.endsWith(earlierFormSuffix) && { completesChange: true, details: "earlier form of an edited rule" }
        return { ...subject, action: "remove", name: wordsOf(rule), ...ofEdit, run }
      })
    return [...writes, ...removals.reverse()]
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

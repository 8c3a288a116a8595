import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { expect, it } from "vitest"
import { compareRules } from "../src/core/image/RuleList.js"
import { TenantAcl } from "../src/core/image/TenantAcl.js"

it("keeps thousands of rules in order and indexed, and a change shares nearly all of them", () => {
  let seed = 1
  const below = (max: number) => (seed = (seed * 48_271) % 2_147_483_647) % max
  const whos = () => [{}, { user: `u${below(9)}` }, { clientId: `c${below(9)}` }, { role: `r${below(9)}` }]
  const model = new Map<string, AclRule>()
  let acl = TenantAcl.empty
  for (let step = 1; step <= 12_000; step++) {
    const [before, id] = [acl, `rule-${below(3000)}`]
    const old = model.get(id)
    const effect = below(5) === 0 ? "deny" : "allow"
    const rule: AclRule = {
      tenant: "t",
      id,
      position: below(500),
      effect,
      action: "all",
      filter: "#",
      who: whos()[below(4)] ?? {}
    }
    const isPut = below(10) < (step < 5000 ? 9 : 1)
    acl = isPut ? acl.put(rule) : acl.delete(id)
    if (isPut) model.set(id, rule)
    else model.delete(id)
    if (step % 500 !== 0) continue
    const all = [...model.values()].sort(compareRules)
    const ids = (rules: ReadonlyArray<AclRule>) => rules.map((one) => one.id).join()
    expect([acl.size, ids(acl.rules.toArray())]).toEqual([all.length, ids(all)])
    expect([acl.notIn(before), before.notIn(acl)]).toEqual([isPut ? [rule] : [], old === undefined ? [] : [old]])
    expect(acl.rules.unsharedWith(before.rules).length).toBeLessThanOrEqual(1100)
    const subject = { user: "u1", clientId: "c2", roles: ["r3"] }
    const concerns = ({ who }: AclRule) => ["u1", "c2", "r3", undefined].includes(who.user ?? who.clientId ?? who.role)
    expect(ids(acl.candidatesFor(subject))).toBe(ids(all.filter(concerns)))
    expect(ids(acl.candidatesFor(subject, true))).toBe(ids(all.filter((one) => concerns(one) || one.effect === "deny")))
  }
})

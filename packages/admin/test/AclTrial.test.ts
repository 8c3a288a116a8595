/**
 * Trials read only the rules of their subject, and judge as they would with all rules.
 */
import { TenantAcl } from "@effectmq/metadata/core/image/TenantAcl"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { ValidityClock } from "@effectmq/security/acl/core/ValidityClock"
import { expect, it, vi } from "vitest"
import { judge, rulesForAction, trialIn, trialOf } from "../src/access/AclTrial.js"

const whos = [
  {},
  { user: "ann" },
  { clientId: "ann" },
  { role: "staff" },
  { user: "bob", clientId: "c" },
  { address: "10.0.0.0/8" }
]
const ruleOf = (at: number, who: AclRule["who"]): AclRule => ({
  tenant: "default",
  id: `r${at}`,
  position: (at * 7) % 11,
  effect: at % 4 < 2 ? "allow" : "deny",
  action: "all",
  filter: `t/${at % 5}`,
  who,
  ...(at % 7 === 0 && { validity: { untilMs: 1 } })
})
const rules = Array.from({ length: 1000 }, (_, at) => ruleOf(at, at < 30 ? (whos[at % whos.length] ?? {}) : { user: `u${at}` }))
const acl = rules.reduce((all, rule) => all.put(rule), TenantAcl.empty)
const inForce = acl.rules.toArray().filter(({ validity }) => validity === undefined)
const subjects = [undefined, "ann", "bob", "u31"].flatMap((user) =>
  [[], ["staff"]].map((roles) => ({ user, roles, clientId: user === "bob" ? "c" : (user ?? "client"), address: "10.0.0.1" }))
)

it("tries an action with the rules of its client alone", () => {
  for (const { roles, user } of subjects) {
    for (let topic = 0; topic < 5; topic++) {
      const asked = { action: "publish", target: `t/${topic}`, isName: false, retain: false, user } as const
      const few = rulesForAction(asked, acl, roles, new ValidityClock(2))
      const verdictBy = (some: ReadonlyArray<AclRule>) =>
        judge(asked, { rules: some, defaultEffect: "deny" }, undefined, "/", roles)
      expect(few.length).toBeLessThan(30)
      expect(verdictBy(few)).toEqual(verdictBy(inForce))
    }
  }
})

it("tries a new or replaced rule without reading the rules of other clients", () => {
  for (const tried of [ruleOf(1001, {}), ruleOf(1, { role: "staff" }), ruleOf(7, { user: "ann" })]) {
    const clock = new ValidityClock(2)
    const holds = vi.spyOn(clock, "holds")
    const trial = trialIn({ acl, clock, defaultEffect: "deny" }, tried, () => false)
    const whole = trialOf({ rules: inForce, defaultEffect: "deny" }, tried, () => false)
    for (const subject of subjects)
      expect([trial.before.of(subject), trial.after.of(subject)]).toEqual([whole.before.of(subject), whole.after.of(subject)])
    expect(holds.mock.calls.length).toBeLessThan(subjects.length * 2 * 30)
  }
})

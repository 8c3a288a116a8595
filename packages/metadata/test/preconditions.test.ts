/** Commands that were computed from an image which has changed since. */
import { describe, expect, it } from "vitest"
import { isConflict } from "../src/core/deciders/expectationOf.js"
import { aclRulesOf, userOf } from "../src/core/image/Image.js"
import { sameAccounts, sameConfig, sameTenant, sameUser, sameUserRules } from "../src/core/deciders/preconditions.js"
import { command, tenant } from "./commands.js"
import { after, begun, refusal } from "./deciding.js"

const ann = { tenant, name: "ann", superuser: false }
const rule = (id: string, user = "ann") =>
  ({ tenant, id, position: 10, effect: "deny", action: "all", filter: "#", who: { user } }) as const
const before = after(begun, command("PutUser", ann), command("CreateTenant", { tenant: "shop", quota: {} }))

describe("a precondition", () => {
  it.each([
    [sameUser(tenant, "ann", userOf(before, tenant, "ann")), command("PutUser", { ...ann, role: "viewer" })],
    [sameUser(tenant, "bob", undefined), command("PutUser", { ...ann, name: "bob" })],
    [sameAccounts(before, "ann"), command("PutUser", { ...ann, tenant: "shop" })],
    [sameUserRules(before, tenant, "ann"), command("PutAcl", rule("r"))],
    [sameTenant(before, tenant), command("ConfigureTenant", { tenant, quota: { connectionsMax: 1 } })],
    [sameConfig(before), command("SetConfig", { key: "k", value: 1 })]
  ])("on the part $part is broken by a change of that part, and by no other", (precondition, change) => {
    const guarded = command("PutUser", { ...ann, name: "new", preconditions: [precondition] })
    expect(isConflict(refusal(after(before, change), guarded))).toBe(true)
    const stored = userOf(after(before, command("PutAcl", rule("other", "cy")), guarded), tenant, "new")
    expect(stored).toEqual({ ...ann, name: "new", updatedAtMs: guarded.atMs })
  })

  it("does not refuse the retry of a command that was applied", () => {
    const guarded = command("SetConfig", { key: "k", value: 1, preconditions: [sameConfig(before)] })
    expect(after(before, guarded, guarded).configByKey.get("k")).toBe(1)
  })
})

it("the leader places rules that were computed from the same image apart from each other", () => {
  const placed = (id: string, placement: "first" | "last") => command("PutAcl", { ...rule(id), placement })
  const image = after(before, placed("c", "last"), placed("b", "last"), placed("d", "first"), placed("c", "last"))
  expect(aclRulesOf(image, tenant)).toEqual([
    { ...rule("d"), position: 0 },
    { ...rule("c"), position: 10 },
    { ...rule("b"), position: 20 }
  ])
})

it("the steps of a change of accounts see each other, and one refusal refuses all", () => {
  const steps = [
    { _tag: "PutAcl", ...rule("r", "bob") },
    { _tag: "DeleteUser", tenant, name: "ann" }
  ] as const
  const image = after(before, command("ChangeAccounts", { steps }))
  expect([aclRulesOf(image, tenant), userOf(image, tenant, "ann")]).toEqual([[rule("r", "bob")], undefined])
  expect(refusal(before, command("ChangeAccounts", { steps: [...steps, steps[1]] }))._tag).toBe("UnknownUser")
})

import { expect, it } from "vitest"
import { aclOf } from "../src/core/image/Image.js"
import { command, tenant } from "./commands.js"
import { after, begun } from "./deciding.js"

const rule = (id: string, user: string, effect: "allow" | "deny", filter: string, more: { operation?: "read" } = {}) =>
  command("PutAcl", { tenant, id, position: 0, effect, who: { user }, action: "subscribe", filter, ...more })

const definitions = {
  "role-grants user/ann": [{ role: "admins" }],
  "role-grants group/ann": [{ role: "admins" }],
  "access-key one": { user: "ann" },
  "access-key two": { user: "anne" },
  "rule one": { user: "ann" },
  "connector one": { user: "ann" },
  "connector two": { login: { user: "ann" } },
  "cluster-mirror one": { options: { user: "ann" } },
  "schema-binding one": { owner: { user: "ann" } }
}

const writes = Object.entries(definitions).map(([key, value]) => {
  const [kind, name] = key.split(" ")
  return { kind, name, value: JSON.stringify(value) }
})

const before = after(
  begun,
  command("PutUser", { tenant, name: "ann", superuser: false }),
  rule("allowed", "ann", "allow", "a"),
  rule("denied", "ann", "deny", "secret/#"),
  rule("kafka", "ann", "allow", "orders", { operation: "read" }),
  rule("other", "bob", "allow", "a"),
  rule("rest", "ann", "deny", "#"),
  command("ChangeDefinitions", { tenant, writes, conditions: [], quotas: [] })
)

const steps = [
  { _tag: "DeleteUser", tenant, name: "ann" },
  { _tag: "DeleteAcl", tenant, id: "allowed" }
] as const

it.each([
  ["by itself", command("DeleteUser", { tenant, name: "ann" })],
  ["before one of its rules", command("ChangeAccounts", { steps, preconditions: [] })]
])("a user that is deleted %s leaves no right to a namesake", (_, deletion) => {
  const image = after(before, deletion)
  const rules = aclOf(image, tenant).rules.toArray()
  expect(Object.fromEntries(rules.map(({ id, who }) => [id, who.user]))).toEqual({
    denied: "ann",
    kafka: "deleted:ann",
    other: "bob"
  })
  const left = writes.flatMap(({ kind, name }) => {
    const stored = image.definitions.setOf(kind, tenant).byName.get(name)
    return stored === undefined ? [] : [[`${kind} ${name}`, JSON.parse(stored.value)]]
  })
  expect(Object.fromEntries(left)).toEqual({
    "role-grants group/ann": [{ role: "admins" }],
    "access-key two": { user: "anne" },
    "rule one": { user: "deleted:ann" },
    "connector one": { user: "deleted:ann" },
    "connector two": { login: { user: "ann" } },
    "cluster-mirror one": { options: { user: "deleted:ann" } },
    "schema-binding one": { owner: { user: "deleted:ann" } }
  })
})

it("deleting a user keeps the denial that has locked it out", () => {
  const lockout = rule("a-lockout", "ann", "deny", "#")
  const image = after(before, lockout, command("DeleteUser", { tenant, name: "ann" }))
  expect(Array.from(aclOf(image, tenant).ofUser("ann"), ({ id }) => id)).toEqual(["a-lockout", "denied"])
})

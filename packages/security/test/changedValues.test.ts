import { expect, it } from "vitest"
import { changedValues, hidden } from "../src/audit/core/changedValues.js"

it("names only the fields that differ, by their paths", () => {
  const before = { quota: { a: 1, b: 2 }, role: "viewer" }
  expect(changedValues({ before, after: { quota: { a: 1, b: 3 }, tags: ["x"] } })).toEqual([
    { field: "quota.b", before: "2", after: "3" },
    { field: "role", before: '"viewer"' },
    { field: "tags", after: '["x"]' }
  ])
  expect(changedValues({ before, after: structuredClone(before) })).toBeUndefined()
  expect(changedValues({ before: false, after: true })).toEqual([{ field: "value", before: "false", after: "true" }])
})

it("says that a secret has changed, and shows none", () => {
  const stateOf = (secret: string) => ({
    sasl: { password: secret },
    url: `amqp://a:${secret}@host`,
    list: [{ token: secret }],
    sql: hidden(secret)
  })
  const values = changedValues({ before: stateOf("hidden-1"), after: stateOf("hidden-2") })
  expect(values?.[0]).toEqual({ field: "sasl.password", before: "***", after: "*** (new)" })
  expect(JSON.stringify(values)).not.toContain("hidden")
})

it("is bounded, and shows the place where long texts differ", () => {
  const [value] = changedValues({ before: `${"x".repeat(5000)}old`, after: `${"x".repeat(5000)}new` }) ?? []
  expect(value).toMatchObject({ before: `...${"x".repeat(100)}old"`, after: `...${"x".repeat(100)}new"` })
  const after = Object.fromEntries(Array.from({ length: 100 }, (_, index) => [`field${index}`, index]))
  expect(changedValues({ before: undefined, after })?.slice(32)).toEqual([{ field: "further fields", after: "68" }])
})

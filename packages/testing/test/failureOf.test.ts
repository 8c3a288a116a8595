/**
 * Conditions that evaluate to `undefined`, as Vitest rewrites their source.
 */
import assert, { match, strict } from "node:assert"
import { expect, it } from "vitest"
import { failureOf } from "../src/application/failureOf.js"

it.each([
  () => assert(true),
  () => assert(["a"].includes("a"), "a message with )"),
  () => assert.ok(true),
  () => assert.match("a(", /a\(/),
  () => assert.doesNotMatch("a", /b/),
  () => assert.throws(() => JSON.parse("{")),
  () => assert.strict.equal(1, 1),
  () => match("a", /a/),
  () => strict(true)
])("an assertion that holds passes: %s", (condition) => {
  expect(failureOf("condition", condition)).toBeUndefined()
})

it("an assertion that does not hold fails with its message", () => {
  expect(failureOf("condition", () => assert(false, "unpaid"))).toBe("unpaid")
})

it.each([
  '() => (0,__vite_ssr_import_0__.default)("a")?.isPaid',
  '() => (0,__vite_ssr_import_0__.default)("a").get("b")',
  '() => __vite_ssr_import_0__.default.get("a")',
  '() => match(order).with("paid", () => true).otherwise(() => undefined)'
])("a lookup that finds nothing fails: %s", (source) => {
  const condition = Object.assign(() => undefined, { toString: () => source })
  expect(failureOf("condition", condition)).toContain("it returned undefined")
})

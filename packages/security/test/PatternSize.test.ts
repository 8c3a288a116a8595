/** An expression that is too large is recognized without compiling it. */
import { createRequire } from "node:module"
import { expect, it, onTestFinished, vi } from "vitest"
import { Pattern, patternSizeProblem } from "../src/patterns/Pattern.js"
import { expandsTooFar, expansionProblem } from "../src/patterns/PatternSize.js"

const { RE2JS } = createRequire(import.meta.url)("re2js") as typeof import("re2js")
const body = "a.".repeat(400)

it("refuses new input that is too long or expands too far", () => {
  expect(patternSizeProblem("a.".repeat(500_000))).toBe("it has more than 16000 characters")
  expect(patternSizeProblem(`([^]${body}){1000}`)).toBe(expansionProblem)
})

it("accepts long alternations and ordinary counts", () => {
  const names = Array.from({ length: 700 }, (_, at) => `orders-${at}\\.\\d{1,3}`).join("|")
  for (const source of [`^(${names})$`, "^.{1,1000}$", "^(?!a)b{2}"]) expect(patternSizeProblem(source)).toBeUndefined()
})

it.each(["(X){1000,}", "((X){30}){1,30}", "(X[])]\\)[[:alpha:])]){999}", "(X\\Q)\\E){999}", "(X)(?i){999}", "((X){0,}){999}"])(
  "%s expands too far",
  (shape) => expect(expandsTooFar(shape.replace("X", body))).toBe(true)
)

it.each(["^.{1,1000000}$", "(\\w{1,255}\\.){1,500}"])("%s is not expanded, because RE2 refuses its counts", (source) => {
  expect(expandsTooFar(source)).toBe(false)
  expect(() => RE2JS.compile(source)).toThrow("repeat")
})

it("a stored pattern that expands too far still matches, without RE2", () => {
  const compile = vi.spyOn(RE2JS, "compile")
  onTestFinished(() => compile.mockRestore())
  const pattern = new Pattern(`^(orders|${body}){1,1000}$`)
  expect([pattern.test("orders"), pattern.test("jobs")]).toEqual([true, false])
  expect(compile).not.toHaveBeenCalled()
})

/** Users' patterns mean what they mean to JavaScript, and no text makes them slow. */
import { indirectWork } from "@effectmq/metrics/core/IndirectWork"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import * as fc from "fast-check"
import { expect, it, vi } from "vitest"
import { findsName } from "../src/acl/core/AclRules.js"
import { Pattern } from "../src/patterns/Pattern.js"

const atoms = String.raw`a a b . \. \s \S \w \W \d [^a] [a-c\s] [^] [] \u0061 \z \x62 😀 [😀] { \cJ ^ $ \b \B`.split(" ")
const quantifiers = ["", "", "", "*", "+", "?", "*?", "{2}", "{1,2}", "{0,}?"]
const sourceOf = (leaves: ReadonlyArray<string>, openings: ReadonlyArray<string>) =>
  fc.letrec<{ item: string; list: string }>((tie) => ({
    item: fc
      .tuple(
        fc.oneof(
          { maxDepth: 3 },
          { arbitrary: fc.constantFrom(...leaves), weight: 3 },
          fc.tuple(fc.constantFrom(...openings), tie("list")).map(([opening, list]) => `${opening}${list})`)
        ),
        fc.constantFrom(...quantifiers),
        fc.constantFrom("", "", "", "|")
      )
      .map((parts) => parts.join("")),
    list: fc.array(tie("item"), { minLength: 1, maxLength: 3 }).map((items) => items.join(""))
  })).list
const texts = fc.array(fc.string({ unit: fc.constantFrom(..."aaabz.1 \n\r\u00a0\u2028😀{", "\ud83d"), maxLength: 6 }), {
  minLength: 8
})

it("finds what RegExp finds", async () => {
  await fc.assert(
    fc.property(sourceOf(atoms, ["(", "(?:"]), texts, (source, all) => {
      const pattern = Pattern.of(source)
      for (const text of pattern === undefined ? [] : all) expect(pattern?.test(text)).toBe(new RegExp(source).test(text))
    }),
    { numRuns: 1000 }
  )
})

it("with lookaround and back references it also captures what RegExp captures", async () => {
  await fc.assert(
    fc.property(sourceOf([...atoms, "\\1", "\\2"], ["(", "(", "(?=", "(?!", "(?<=", "(?<!"]), texts, (inner, all) => {
      const source = `(?=)${inner}`
      const pattern = Pattern.of(source)
      for (const text of pattern === undefined ? [] : all)
        expect(pattern?.exec(text)).toEqual(new RegExp(source).exec(text)?.slice() ?? null)
    }),
    { numRuns: 1000 }
  )
})

it("tests a literal pattern without compiling it, and compiles all others", () => {
  const isCompiled = (source: string): boolean => {
    const pattern = new Pattern(source)
    const compiled = vi.spyOn(pattern as unknown as { compiled(): unknown }, "compiled")
    expect(pattern.test("amq.orders-1")).toBe(true)
    return compiled.mock.calls.length > 0
  }
  expect(["", ".*", "^amq\\.", "^amq\\..*", "orders-1$"].filter(isCompiled)).toEqual([])
  expect([".*$", ".*1", "a+", "^amq.", "(a|b)"].filter((source) => !isCompiled(source))).toEqual([])
})

it("leaves a pattern of topic levels to JavaScript's engine only if backtracking stays linear", () => {
  const isNative = (source: string): boolean => new Pattern(source).isNative
  const linear = String.raw`^old/(.+)$ ^old/([^/]+)/(.*) ^a\/[^\/]*\/id-(\d+)$ ^(\w+)/x ^(\w+)`.split(" ")
  const others = String.raw`old/(.+)$ ([^/]+)/x ^(.+)/(.+)$ ^(\w+)(\d+)$ ^([^/]+)(.+)$ ^(\w+)a$ ^\w+/*\w+$ ^(\w+)+$ ^a|\w+$`
  expect(linear.filter((source) => !isNative(source))).toEqual([])
  expect(others.split(" ").filter(isNative)).toEqual([])
  const level = "a".repeat(1_000_000)
  expect(new Pattern("^([^/]+)/(\\w*)/(.+)$").exec(`${level}/${level}/${level}\n`)).toBeNull()
  expect(new Pattern("^old/([^/]+)/(.+)$").exec("old/😀/y/z")?.slice()).toEqual(["old/😀/y/z", "😀", "y/z"])
})

it("captures groups in linear patterns", () => {
  expect(new Pattern("^x/(.+?)/(\\d)?(.*)$").exec("x/😀/y/z")).toEqual(["x/😀/y/z", "😀", undefined, "y/z"])
})

it("answers where RegExp would take years", () => {
  expect(new Pattern("^([a-z]+\\.?)+$").test(`${"a".repeat(10_000)}-`)).toBe(false)
  expect(new Pattern("^(?!amq\\.).*$").test("a".repeat(255))).toBe(true)
  expect(new Pattern("^a{1001}$").test("a".repeat(255))).toBe(false)
})

it("gives up on a slow pattern with lookahead, and then a rule can only deny", () => {
  const [names, name] = ["^(?!x)(a+)+$", `${"a".repeat(60)}-`]
  expect(new Pattern(names).test(name)).toBeUndefined()
  expect((["allow", "deny"] as const).map((effect) => findsName({ effect, names } as AclRule, name))).toEqual([false, true])
})

it("the steps of backtracking count as work, also where it gives up", () => {
  const before = indirectWork.units
  expect(new Pattern("^(?=a)(a+)+$").test(`${"a".repeat(40)}-`)).toBeUndefined()
  expect(indirectWork.units - before).toBeGreaterThanOrEqual(25_000)
})

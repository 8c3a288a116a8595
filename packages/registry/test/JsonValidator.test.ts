/** The validator beside ajv, which earlier releases used, on random schemas. The peer tests run the JSON Schema Test Suite. */
import { Ajv } from "ajv"
import * as Result from "effect/Result"
import * as fc from "fast-check"
import { expect, it } from "vitest"
import { parseSchema } from "../src/formats/parseSchema.js"

const parse = (schema: unknown) => parseSchema({ type: "JSON", schema: JSON.stringify(schema), dependencies: [] })
const accepts = (parsed: ReturnType<typeof parse>, value: unknown) =>
  Result.isSuccess(Result.try(() => parsed.encode(value, false)))

const name = fc.constantFrom("a", "b", "ab")
const count = fc.nat(3)
const { value } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 2 },
    fc.constantFrom<unknown>(null, true, 0, 1, 2, 1.5, "", "a", "ab", "😀"),
    fc.array(tie("value"), { maxLength: 3 }),
    fc.dictionary(name, tie("value"), { noNullPrototype: true })
  )
}))

const { schema } = fc.letrec((tie) => {
  const one = tie("schema")
  const some = fc.array(one, { minLength: 1, maxLength: 3 })
  const keywords: Readonly<Record<string, fc.Arbitrary<unknown>>> = {
    type: fc.subarray(["null", "boolean", "integer", "number", "string", "array", "object"], { minLength: 1 }),
    enum: fc.array(value, { minLength: 1, maxLength: 4 }),
    const: value,
    pattern: fc.constantFrom("^a", "b$"),
    uniqueItems: fc.boolean(),
    required: fc.uniqueArray(name),
    properties: fc.dictionary(name, one),
    patternProperties: fc.dictionary(fc.constantFrom("^a", "b$"), one),
    dependencies: fc.dictionary(name, fc.oneof(one, fc.uniqueArray(name))),
    items: fc.oneof(one, some),
    multipleOf: fc.constantFrom(0.5, 2),
    ...Object.fromEntries(["allOf", "anyOf", "oneOf"].map((keyword) => [keyword, some])),
    ...Object.fromEntries(
      "not if then else additionalItems additionalProperties propertyNames".split(" ").map((keyword) => [keyword, one])
    ),
    ...Object.fromEntries(
      "minimum exclusiveMaximum minLength maxLength minItems maxItems minProperties".split(" ").map((keyword) => [keyword, count])
    )
  }
  const entry = fc.oneof(...Object.entries(keywords).map(([keyword, of]) => fc.tuple(fc.constant(keyword), of)))
  return {
    schema: fc.oneof({ maxDepth: 3 }, fc.boolean(), {
      weight: 4,
      arbitrary: fc.array(entry, { maxLength: 4 }).map(Object.fromEntries)
    })
  }
})

it("gives ajv's verdicts", async () => {
  const ajv = new Ajv({ strict: false, validateSchema: false, meta: false })
  await fc.assert(
    fc.property(schema, fc.array(value, { minLength: 20, maxLength: 20 }), (given, values) => {
      const [ours, theirs] = [parse(given), ajv.compile(given as object)]
      expect(values.map((one) => accepts(ours, one))).toEqual(values.map((one) => theirs(one)))
    }),
    { seed: 47, numRuns: 300 }
  )
})

const $schema = "https://json-schema.org/draft/2020-12/schema"
const list = { $id: "list", items: { $dynamicRef: "#item" }, $defs: { any: { $dynamicAnchor: "item" } } }

it.each<readonly [string, object, unknown, unknown]>([
  ["items that `contains` has evaluated", { contains: { type: "string" }, unevaluatedItems: { const: 1 } }, ["a", 1], ["a", 2]],
  [
    "only the properties of branches that hold",
    { anyOf: [{ properties: { a: { const: 1 } } }, { properties: { b: true } }], unevaluatedProperties: false },
    { a: 1, b: 1 },
    { a: 2, b: 1 }
  ],
  ["an anchor", { items: { $ref: "#n" }, $defs: { n: { $anchor: "n", type: "null" } } }, [null], [0]],
  ["a nested id", { $id: "http://a/b/", $ref: "../c#/$defs/d", $defs: { c: { $id: "/c", $defs: { d: { const: 1 } } } } }, 1, 2],
  [
    "the outermost dynamic anchor",
    { $ref: "list", $defs: { list, text: { $dynamicAnchor: "item", type: "string" } } },
    ["a"],
    [1]
  ]
])("follows %s", (_, given, valid, invalid) => {
  const parsed = parse({ $schema, ...given })
  expect([accepts(parsed, valid), accepts(parsed, invalid)]).toEqual([true, false])
})

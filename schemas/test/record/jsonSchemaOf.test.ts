import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Schema from "effect/Schema"
import { describe, expect, it } from "vitest"
import * as JsonCodec from "../../src/record/JsonCodec.js"
import { jsonSchemaOf } from "../../src/record/jsonSchemaOf.js"
import { registeredSchemas } from "./registeredSchemas.js"

describe.each(registeredSchemas)("$name", ({ name, payloads, schema, text }) => {
  it("has the registered JSON Schema", () => expect(jsonSchemaOf(schema)).toBe(text))

  it("reads the stored payloads, and writes them again", () => {
    const { decode, encode } = JsonCodec.make(schema)
    const rewritten = payloads.map((payload) => String(Effect.runSync(Effect.flatMap(decode(Buffer.from(payload)), encode))))
    // Effect 4 writes the tag of a class before its fields, and Effect 3 wrote it after them.
    const tagFirst = (payload: string) => payload.replace(/^\{(.*),("_tag":"\w+")\}$/, "{$2,$1}")
    expect(rewritten).toEqual(/^Tagged(Class|Error)/.test(name) ? payloads.map(tagFirst) : payloads)
  })
})

it.each([
  ["Date", Schema.Date],
  ["BigInt", Schema.BigInt],
  ["Uint8Array", Schema.Uint8Array],
  ["Option", Schema.Option(Schema.Int)],
  ["undefined in an array", Schema.Array(Schema.UndefinedOr(Schema.Int))]
])("refuses %s, and says where it is", (_, field) => {
  expect(() => jsonSchemaOf(Schema.Struct({ field }))).toThrow(/at \/field.* is not encoded as JSON/)
})

it("refuses recursion without an identifier", () => {
  const Nested: Schema.Codec<unknown> = Schema.Array(Schema.suspend(() => Nested))
  expect(() => jsonSchemaOf(Nested)).toThrow("needs an identifier")
})

it("escapes a prefix that would mean something else in a pattern", () => {
  expect(JSON.parse(jsonSchemaOf(Schema.String.check(Schema.isStartingWith("$SYS")))).pattern).toBe("^\\$SYS")
})

it("describes groups of checks and excluded bounds, and leaves out checks that it does not know", () => {
  const ratio = Schema.Number.check(Schema.isBetween({ minimum: 0, maximum: 1, exclusiveMaximum: true }))
  const fields = {
    count: Schema.Number.check(Schema.isUint32()),
    ratio,
    tags: Schema.Array(Schema.Json).check(Schema.isUnique())
  }
  const { properties } = JSON.parse(jsonSchemaOf(Schema.Struct(fields)))
  expect(properties.count).toMatchObject({ type: "integer", minimum: 0, maximum: 2 ** 32 - 1 })
  expect(properties.ratio).toMatchObject({ minimum: 0, exclusiveMaximum: 1 })
  expect(properties.tags).toEqual({ type: "array", items: { title: "unknown" } })
})

it("gives the results of a synchronous Schema without a fiber", () => {
  const { decode, encode } = JsonCodec.make(Schema.Struct({ at: Schema.DateFromString }))
  expect(Exit.isExit(encode({ at: new Date(0) }))).toBe(true)
  expect(Exit.isExit(decode(Buffer.from('{"at":"1970-01-01"}')))).toBe(true)
})

it("still requires the keys whose values cannot be undefined", () => {
  const { decode } = JsonCodec.make(Schema.Struct({ a: Schema.Unknown, b: Schema.NullOr(Schema.Int) }))
  expect(Effect.runSync(Effect.flip(decode(Buffer.from('{"a":1}')))).message).toContain("Missing key")
})

/** Schemas and payloads that are small for the work they ask for. Without its bound, each case takes minutes or gigabytes. */
import { emptyImage } from "@effectmq/metadata/core/image/Image"
import type { SchemaType } from "@effectmq/schemas/metadata/Registry"
import * as Effect from "effect/Effect"
import { describe, expect, it } from "vitest"
import { problemsOf } from "../src/subjects/registration.js"
import type { SubjectCatalog } from "../src/subjects/SubjectCatalog.js"
import { limits } from "../src/limits.js"
import { parseSchema } from "../src/formats/parseSchema.js"

const sourceOf = (type: SchemaType, schema: unknown) => ({
  type,
  schema: type === "PROTOBUF" ? String(schema) : JSON.stringify(schema),
  dependencies: []
})

const register = (type: SchemaType, schema: unknown) => {
  const parsed = parseSchema(sourceOf(type, schema), true)
  parsed.verify?.()
  return parsed
}

const times = <A>(length: number, make: (at: number) => A): Array<A> => Array.from({ length }, (_, at) => make(at))
const json = (value: unknown) => Buffer.from(JSON.stringify(value))
const record = (name: string, fields: ReadonlyArray<object>, more = {}) => ({ type: "record", name, fields, ...more })
const latestDraft = "https://json-schema.org/draft/2020-12/schema"
const proto = (body: string) => `syntax = "proto3"; ${body}`

/** Applies the schema 2^40 times to one value. */
const doubled = (schema: object) => ({
  $ref: "#/definitions/0",
  definitions: { ...times(40, (at) => ({ allOf: times(2, () => ({ $ref: `#/definitions/${at + 1}` })) })), 40: schema }
})

describe("a new schema is refused", () => {
  const nestedDescriptor = parseSchema(sourceOf("PROTOBUF", proto(`package ${"p".repeat(600)}; message M {}`))).serialized?.()

  it.each<readonly [string, SchemaType, unknown, string]>([
    ["past its size", "AVRO", { type: "int", doc: "x".repeat(limits.schemaLengthMax) }, "at most 262144 characters"],
    ["past its depth", "AVRO", times(101, () => 0).reduce((items: unknown) => ({ type: "array", items }), "int"), "100 levels"],
    ["past its depth", "JSON", times(101, () => 0).reduce((not: unknown) => ({ not }), {}), "100 levels"],
    ["past its depth", "PROTOBUF", proto("message M {".repeat(101) + "}".repeat(101)), "100 levels"],
    [
      "with a namespace that every field repeats",
      "AVRO",
      record(
        "R",
        times(4000, (at) => ({ name: `f${at}`, type: "R" })),
        { namespace: "n".repeat(130_000) }
      ),
      "a full name has at most"
    ],
    ["with a package of 100,000 parts", "PROTOBUF", proto(`package ${"a.".repeat(100_000)}a;`), "a full name has at most"],
    [
      "with long nested names",
      "PROTOBUF",
      proto(`message ${"M".repeat(400)} { message ${"N".repeat(400)} {} }`),
      "a full name has at most"
    ],
    ["with a long name in a descriptor", "PROTOBUF", nestedDescriptor, "a full name has at most"],
    [
      "with 14,000 fields",
      "PROTOBUF",
      proto(`message M {${times(14_000, (at) => `bool f${at}=${at + 1};`).join("")}}`),
      "too many fields"
    ],
    ["with an open string of quotes", "PROTOBUF", proto(`option a = "${'\\"'.repeat(100_000)}`), "escaped quotes"],
    ["with 30,000 subschemas", "JSON", { allOf: times(30_000, () => ({})) }, "keywords and subschemas"],
    ["with a long pattern", "JSON", { pattern: "a{999}".repeat(40_000) }, "a pattern has at most"],
    ["with wide ranges that ignore case", "JSON", { pattern: `(?i)${"[B-\\x{1E942}]".repeat(140)}` }, "instructions"],
    ["with large patterns", "JSON", { allOf: times(9000, (at) => ({ pattern: `${at}a{999}` })) }, "instructions"]
  ])("%s (%s)", (_, type, schema, reason) => expect(() => register(type, schema)).toThrow(reason))

  it("but a stored one with a long name still works", () => {
    const stored = parseSchema(sourceOf("AVRO", record("R".repeat(600), [{ name: "n", type: "int" }])))
    expect(stored.decode(Buffer.of(2), 0, false)).toEqual({ n: 1 })
  })
})

describe("a stored JSON Schema", () => {
  it("is compiled only as far as a payload reaches", () => {
    const properties = { used: { type: "string" }, unused: { items: { $ref: "#/missing" } }, text: { pattern: "(" } }
    const stored = parseSchema(sourceOf("JSON", { properties }))
    expect(stored.decode(json({ used: "a", text: 1 }), 0, false)).toEqual({ used: "a", text: 1 })
    expect(() => stored.decode(json({ used: 1 }), 0, false)).toThrow("/used: must be string")
    expect(() => register("JSON", { properties })).toThrow("can't resolve reference #/missing")
  })

  it("may have thousands of properties in one object, and long names", () => {
    const long = "n".repeat(50_000)
    const properties = Object.fromEntries([long, ...times(5000, String)].map((name) => [name, { type: "integer" }]))
    const schema = register("JSON", { properties })
    expect(() => schema.decode(json({ 4999: 1.5 }), 0, false)).toThrow("/4999: must be integer")
    expect(() => schema.decode(json({ [long]: "" }), 0, false)).toThrow(/^\/n{299}: must be integer$/)
  })
})

describe("a payload is refused", () => {
  const keys = Object.fromEntries(times(2000, (at) => [`k${at}`, 0]))

  it.each<readonly [string, object, unknown]>([
    ["many keywords for each item", { items: { allOf: times(300, (at) => ({ minimum: -at })) } }, times(20_000, () => 1)],
    ["a long enum for each item", { items: { enum: times(20_000, (at) => [at]) } }, times(20_000, () => [19_999])],
    ["sets of evaluated keys", { $schema: latestDraft, ...doubled({ unevaluatedProperties: true }) }, keys],
    ["lengths of a long text", doubled({ minLength: 1 }), "x".repeat(50_000)],
    ["walks of a long array", doubled({ items: { type: "number" } }), times(20_000, () => 1)],
    ["walks of many keys", doubled({ minProperties: 1 }), keys],
    ["comparisons of many keys", doubled({ not: { const: {} } }), keys],
    ["hashes of many items", doubled({ uniqueItems: true }), times(5000, (at) => at)],
    ["a large pattern on a long text", { pattern: "(a?){900}b" }, "a".repeat(200_000)]
  ])("whose JSON Schema asks for %s", (_, schema, value) =>
    expect(() => register("JSON", schema).decode(json(value), 0, false)).toThrow("too many steps")
  )

  it("but not a large one of an ordinary schema", () => {
    const code = { type: "string", enum: times(250, (at) => `c${at}`) }
    const name = { type: "string", maxLength: 255, pattern: "^[a-z0-9-]{1,255}$" }
    const items = { type: "object", properties: { code, name }, required: ["code", "name"], additionalProperties: false }
    const value = times(3000, (at) => ({ code: `c${at % 250}`, name: `device-${at}` }))
    expect(register("JSON", { type: "array", uniqueItems: true, items }).decode(json(value), 0, false)).toEqual(value)
  })

  it("that stands for more values than memory should hold, however large it is", () => {
    const sixtyMillion = Buffer.concat([Buffer.of(0x80, 0x9c, 0x9c, 0x39), Buffer.alloc(limits.payloadBytesMax - 4)])
    expect(() => register("AVRO", { type: "array", items: "null" }).decode(sixtyMillion, 0, false)).toThrow("too many values")
  })

  it.each([
    ["a wide oneof", `oneof o { ${times(400, (at) => `int32 f${at} = ${at + 1};`).join("")} }`],
    ["many reserved ranges", `reserved ${times(2000, (at) => 2 * at + 3).join(",")}, 1;`]
  ])("whose every Protobuf field meets %s", (_, body) => {
    const payload = Buffer.alloc(4000, Buffer.of(8, 1))
    expect(() => register("PROTOBUF", proto(`message M { ${body} }`)).decode(payload, 0, false)).toThrow("too many values")
  })

  it("whose encoding searches a long enum for each item", () => {
    const symbols = times(20_000, (at) => `s${at}`)
    const avro = register("AVRO", { type: "array", items: { type: "enum", name: "E", symbols } })
    expect(() =>
      avro.encode(
        times(50_000, () => "s0"),
        false
      )
    ).toThrow("too many parts")
  })
})

describe("a comparison gives up", () => {
  const refs = (count: number, name: string) => times(count, (at) => ({ $ref: `#/definitions/${name}`, minLength: at }))

  it.each<readonly [string, SchemaType, unknown]>([
    [
      "a long enum in every pair of branches",
      "JSON",
      { anyOf: refs(300, "e"), definitions: { e: { enum: times(9000, (at) => at) } } }
    ],
    [
      "many properties in every branch",
      "JSON",
      { anyOf: times(4000, () => ({})), properties: Object.fromEntries(times(4000, (at) => [`p${at}`, {}])) }
    ],
    ["a union of 5,000 types", "AVRO", times(5000, (at) => ({ type: "fixed", name: `F${at}`, size: 1 }))]
  ])("at %s", (_, type, schema) => {
    const [reader, writer] = times(2, () => parseSchema(sourceOf(type, schema), true))
    expect(() => reader.problemsReading(writer, false)).toThrow("too complex to compare")
  })

  it.each<readonly [string, unknown]>([
    ["long", record("R", [], { doc: "x".repeat(200_000) })],
    ["intricate", times(300, (at) => ({ type: "fixed", name: `F${at}`, size: 1 }))]
  ])("at many %s versions, each of which is within the limits", async (_, schema) => {
    const stored = { ...sourceOf("AVRO", schema), references: [], guid: "" }
    const check = (versions: number) => {
      const catalog = {
        image: emptyImage,
        config: () => ({ compatibility: "FULL_TRANSITIVE" }),
        allVersions: () => times(versions, (at) => ({ id: at + 1, version: at + 1 })),
        schema: () => stored
      }
      return Effect.runPromise(problemsOf(catalog as unknown as SubjectCatalog, "subject", { stored }))
    }
    await expect(check(300)).rejects.toThrow("too many versions to compare")
    expect(await check(10)).toEqual([])
  })
})

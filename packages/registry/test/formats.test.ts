/** The three formats: against other implementations, under bad input, and what counts as compatible. */
import type { SchemaType } from "@effectmq/schemas/metadata/Registry"
import avro from "avsc"
import * as Result from "effect/Result"
import * as fc from "fast-check"
import protobuf from "protobufjs"
import { describe, expect, it } from "vitest"
import { InvalidSchema, type ParsedSchema } from "../src/ParsedSchema.js"
import { PayloadError } from "../src/PayloadError.js"
import { parseSchema } from "../src/formats/parseSchema.js"

const parse = (type: SchemaType, schema: unknown, dependencies: Record<string, string> = {}): ParsedSchema => {
  const parsed = parseSchema(
    {
      type,
      schema: type === "PROTOBUF" ? String(schema) : JSON.stringify(schema),
      dependencies: Object.entries(dependencies).map(([name, text]) => ({ name, schema: text }))
    },
    true
  )
  parsed.verify?.()
  return parsed
}

const problems = (type: SchemaType, reader: unknown, writer: unknown, isStrict = false) =>
  parse(type, reader).problemsReading(parse(type, writer), isStrict).join("; ")

const refusesOnlyWithPayloadError = (schema: ParsedSchema) =>
  fc.assert(
    fc.property(fc.uint8Array({ max: 130 }), fc.boolean(), (bytes, isFramed) => {
      try {
        schema.decode(Buffer.from(bytes), 0, isFramed)
      } catch (error) {
        expect(error).toBeInstanceOf(PayloadError)
      }
    }),
    { numRuns: 300 }
  )

const record = (...fields: ReadonlyArray<object>) => ({ type: "record", name: "R", fields })

describe("Avro", () => {
  const everything = record(
    ...["boolean", "int", "long", "double", "bytes", "string"].map((type) => ({ name: type, type })),
    { name: "list", type: { type: "array", items: { type: "map", values: ["null", "string", "int"] } } },
    { name: "colour", type: { type: "enum", name: "Colour", symbols: ["RED", "BLUE"] } },
    { name: "next", type: ["null", "R"] }
  )

  it("writes and reads the bytes of avsc", async () => {
    const [ours, theirs] = [parse("AVRO", everything), avro.Type.forSchema(everything as avro.Schema)]
    const value = fc.record({
      boolean: fc.boolean(),
      int: fc.integer(),
      long: fc.integer({ min: -(2 ** 51), max: 2 ** 51 }),
      double: fc.double({ noNaN: true }),
      bytes: fc.uint8Array({ maxLength: 400 }).map((bytes) => Buffer.from(bytes)),
      string: fc.string({ unit: "grapheme" }),
      list: fc.array(fc.dictionary(fc.constantFrom("a", "b"), fc.oneof(fc.constant(null), fc.string(), fc.integer()))),
      colour: fc.constantFrom("RED", "BLUE")
    })
    await fc.assert(
      fc.property(value, value, (outer, inner) => {
        const whole = { ...outer, next: { ...inner, next: null } }
        expect(ours.encode(whole, false)).toEqual(theirs.toBuffer(whole))
        expect(ours.decode(theirs.toBuffer(whole), 0, false)).toEqual(whole)
      })
    )
    await refusesOnlyWithPayloadError(ours)
  })

  it.each([2n ** 63n - 1n, -(2n ** 63n), 2 ** 53 - 1, -(2 ** 52)])("keeps the long %s", (value) => {
    const long = parse("AVRO", "long")
    expect(long.decode(long.encode(value, false), 0, false)).toBe(value)
  })

  it("refuses five bytes that stand for millions of values, deep values, and names the failing path", () => {
    const nulls = parse("AVRO", { type: "array", items: "null" })
    expect(() => nulls.decode(Buffer.from([0x80, 0xad, 0xe2, 0x04, 0]), 0, false)).toThrow("too many values")
    const list = parse("AVRO", record({ name: "next", type: ["null", "R"] }))
    expect(() => list.decode(Buffer.alloc(5000, 2), 0, false)).toThrow("deeper than 100")
    expect(() => list.encode({ next: { next: 1 } }, false)).toThrow("/next/next: must be a record R")
  })

  it("is the same schema however it is written", () => {
    const short = { name: "a.R", type: "record", fields: [{ name: "x", type: "int" }] }
    const long = { fields: [{ type: { type: "int" }, name: "x" }], namespace: "a", type: "record", name: "R" }
    expect(parse("AVRO", long).identity()).toBe(parse("AVRO", short).identity())
  })

  const x = (type: unknown, more = {}) => ({ name: "x", type, ...more })
  const colours = (symbols: ReadonlyArray<string>, more = {}) => record(x({ type: "enum", name: "E", symbols, ...more }))
  it.each([
    [record(x("int", { default: 0 })), record(), ""],
    [record(x("int")), record(), "/x: the writer lacks this field, and it has no default"],
    [record(x("long")), record(x("int")), ""],
    [record(x("int")), record(x("long")), "/x: long cannot be read as int"],
    [record(x(["null", "int"])), record(x("int")), ""],
    [record(x("int")), record(x(["null", "int"])), "/x: null cannot be read as int"],
    [record({ name: "y", aliases: ["x"], type: "int" }), record(x("int")), ""],
    [{ ...record(x(["null", "R"])), namespace: "moved" }, record(x(["null", "R"])), ""],
    [colours(["A"]), colours(["A", "B"]), "/x: the reader's enum lacks B and has no default"],
    [colours(["A"], { default: "A" }), colours(["A", "B"]), ""]
  ])("compares %j with %j", (reader, writer, found) => expect(problems("AVRO", reader, writer)).toBe(found))
})

describe("JSON Schema", () => {
  const check = (schema: unknown, text: string) => () => parse("JSON", schema).decode(Buffer.from(text), 0, false)
  const object = (properties: object, more = {}) => ({ type: "object", properties, ...more })

  it("names the failing path, in every draft", () => {
    for (const draft of ["draft-04", "draft-06", "draft-07", "draft/2019-09", "draft/2020-12"]) {
      const list = { type: "array", items: { type: "number", "connect.index": 1 } }
      const schema = object({ list }, { $schema: `http://json-schema.org/${draft}/schema#`, required: ["list"] })
      expect(check(schema, '{"list":[1,"2"]}')).toThrow("/list/1: must be number")
      expect(check(schema, "{}")).toThrow("/list: is required")
    }
  })

  it("follows references to other schemas, and fetches none", () => {
    const schema = parse("JSON", object({ at: { $ref: "place.json" } }), { "place.json": '{"type":"string"}' })
    expect(() => schema.encode({ at: 1 }, false)).toThrow("/at: must be string")
    expect(schema.shape()).toEqual({ type: "struct", fields: [{ name: "at", shape: { type: "string" } }] })
    expect(() => parse("JSON", { $ref: "place.json" })).toThrow(InvalidSchema)
  })

  const id = "1795292668348461057"
  it.each([
    ['{"multipleOf":0.01}', ["19.99", "-0.07", "1e30", `${id}.01`], ["19.991", "1e-30", "19.990000000000000001"]],
    ['{"items":{"multipleOf":2}}', ["[1795292668348461058]"], [`[${id}]`]],
    ['{"maximum":9223372036854775807}', ["9223372036854775807"], ["9223372036854775808"]],
    ['{"properties":{"a":{"exclusiveMinimum":1}}}', ['{"a":1.00000000000000000001}'], ['{"a":1}']],
    [
      `{"enum":[${id},[${id}],1]}`,
      [id, `[${id}]`, "1.0"],
      ["1795292668348461056", "[1795292668348461056]", "1.00000000000000000001"]
    ],
    ['{"uniqueItems":true}', [`[${id},1795292668348461058]`], [`[${id},${id}.0]`]],
    ['{"type":["integer","null"]}', [id, `${id}.0`, "null", "1e400"], [`${id}.5`, "1e-400", "   9007199254740992.5"]]
  ])("is exact about the numbers of %s", (schema, valid, invalid) => {
    const parsed = parseSchema({ type: "JSON", schema, dependencies: [] }, true)
    for (const text of valid) expect(() => parsed.decode(Buffer.from(text), 0, false), text).not.toThrow()
    for (const text of invalid) expect(() => parsed.decode(Buffer.from(text), 0, false), text).toThrow(PayloadError)
  })

  it("sees no inherited property", () => expect(check({ required: ["constructor"] }, "{}")).toThrow("/constructor: is required"))

  it("bounds the work of a payload", () => {
    const doubling = Array.from({ length: 60 }, (_, at) => ({ allOf: [1, 2].map(() => ({ $ref: `#/definitions/${at + 1}` })) }))
    expect(check({ $ref: "#/definitions/0", definitions: { ...doubling, 60: {} } }, "1")).toThrow("too many steps")
    expect(check({ pattern: "^(a+)+$" }, `"${"a".repeat(100)}!"`)).toThrow("must match pattern")
    expect(check({ uniqueItems: true }, '[{"a":1,"b":2},{"b":2,"a":1}]')).toThrow("duplicate")
    expect(check({}, `${"[".repeat(101)}${"]".repeat(101)}`)).toThrow("deeper than 100")
    expect(check({}, JSON.stringify('\\"['.repeat(200)))).not.toThrow()
  })

  const latest = { $schema: "https://json-schema.org/draft/2020-12/schema" }
  it.each([
    [{ type: "what" }],
    [{ $async: true }],
    [{ pattern: "(a)\\1" }],
    [1],
    [{ title: "x".repeat(300_000) }],
    [{ $schema: "https://example.com/own" }],
    [{ ...latest, $dynamicAnchor: "a", items: { $dynamicRef: "#a" } }],
    [{ $ref: "#nowhere" }],
    [JSON.parse('{"properties":{"__proto__":{}}}')]
  ])("refuses the schema %#", (schema) => expect(() => parse("JSON", schema)).toThrow(InvalidSchema))

  it("ignores the keywords beside $ref up to draft 7", () => {
    const schema = { definitions: { any: {} }, items: { $ref: "#/definitions/any", type: "string", maximum: 1 } }
    expect(check(schema, "[2]")).not.toThrow()
    expect(check({ ...schema, ...latest }, "[2]")).toThrow("/0: must be")
    expect(check({ $defs: { any: {} }, items: { $ref: "#/$defs/any", maximum: 1 } }, "[2]")).toThrow("/0: must be")
  })

  it.each([
    "^(?!^[-+.]*$)[+-]?0*\\d*\\.?\\d*$",
    "^(?!^[-+.]*$)[+-]?0*(?:\\d{0,3}|(?=[\\d.]{1,6}0*$)\\d{0,3}\\.\\d{0,2}0*$)",
    "(?<![0a])(1|a+?){2,}(?<=1)\\b|^😀.$",
    "^(a*)*(?=\\S)[^\\s1]",
    "^[\\S1]\\s.$"
  ])("matches %s as JavaScript does", async (pattern) => {
    const [schema, native] = [parse("JSON", { pattern }), new RegExp(pattern, "u")]
    const isValid = (text: string) => Result.isSuccess(Result.try(() => schema.encode(text, false)))
    const texts = fc.string({ unit: fc.constantFrom(..."0011.-a😀\u00a0\r"), maxLength: 7 })
    await fc.assert(
      fc.property(texts, (text) => isValid(text) === native.test(text)),
      { numRuns: 1000 }
    )
  })

  // `RE2JS.translateRegExp` would change each of these verdicts, and stored schemas must keep theirs.
  it.each([
    ["^[[:alnum:]\\s]+$", "abc def"],
    ["^[^[:cntrl:]\\s]+$", "abc"],
    ["^\\QC:\\share\\E$", "C:\\share"],
    ["(?i)^\\S+$", "a\u00a0b"],
    ["^(?<n>a)\\k<n>$", "ak<n>"]
  ])("keeps the meaning of RE2's own syntax in %s", (pattern, text) => {
    expect(check({ pattern }, JSON.stringify(text))).not.toThrow()
  })

  it.each([
    ["^\\cJ\\u00e9\\u{1F600}\\x41$", "\n\u00e9\u{1F600}A"],
    ["^(?<year>\\d+)/\\y$", "1/y"],
    ["^(?i)[^]a|[]$", "\nA"]
  ])("reads JavaScript's spelling in %s", (pattern, text) => {
    expect(check({ pattern }, JSON.stringify(text))).not.toThrow()
    expect(check({ pattern }, '"other"')).toThrow("must match pattern")
  })

  it("takes counts above 1,000, and bounds the work of lookaround", () => {
    expect(check({ pattern: "^.{1,2048}$" }, `"${"a".repeat(2048)}"`)).not.toThrow()
    expect(check({ pattern: "^.{1,2048}$" }, `"${"a".repeat(2049)}"`)).toThrow("must match pattern")
    expect(check({ pattern: "(?=(a+)+b)" }, `"${"a".repeat(5000)}"`)).toThrow("too many steps")
  })

  const [integer, closed] = [{ type: "integer" }, { additionalProperties: false }]
  const tagged = (kind: string) => object({ kind: { const: kind } }, { required: ["kind"] })
  const tree = (leaf: object) => object({ leaf, children: { type: "array", items: { $ref: "#" } } })
  it.each([
    [object({ a: integer }), object({}), ""],
    [object({ a: integer }, { required: ["a"] }), object({}), "/a: the reader requires it"],
    [object({}, closed), object({ a: integer }, closed), "/a: the reader does not allow it"],
    [object({ a: { default: 1 } }, { required: ["a"] }), object({}), "/a: the reader requires it"],
    [object({}, closed), object({}, { ...closed, patternProperties: { "^x": integer } }), "/*: the reader does not allow it"],
    [{ oneOf: [integer, { type: "number" }] }, { oneOf: [integer, { type: "null" }] }, "more than one branch"],
    [{ oneOf: ["a", "b", "c"].map(tagged) }, { oneOf: ["a", "b"].map(tagged) }, ""],
    [{ not: { $ref: "#/$defs/a" }, $defs: { a: {} } }, { not: { $ref: "#/$defs/a" }, $defs: { a: integer } }, "the reader's not"],
    [integer, { ...integer, nullable: true }, "cannot be read as integer"],
    [{ multipleOf: 0.01 }, { multipleOf: 0.07 }, ""],
    [object({}, closed), object({}), "/*: the reader does not allow it"],
    [{ type: "number" }, integer, ""],
    [integer, { type: ["integer", "null"] }, "/: null cannot be read as integer"],
    [{ anyOf: [integer, { type: "null" }] }, { type: ["integer", "null"] }, ""],
    [{ ...integer, maximum: 5 }, { ...integer, maximum: 6 }, "/: the reader's maximum 5"],
    [{ ...integer, maximum: 6 }, { ...integer, exclusiveMaximum: 6 }, ""],
    [{ enum: ["a"] }, { enum: ["a", "b"] }, 'lacks "b"'],
    [tree({ type: "number" }), tree(integer), ""],
    [tree(integer), tree({ type: "string" }), "/leaf: string cannot be read as integer"]
  ])("compares %j with %j", (reader, writer, found) => {
    if (found === "") expect(problems("JSON", reader, writer)).toBe("")
    else expect(problems("JSON", reader, writer)).toContain(found)
    expect(problems("JSON", reader, reader, true)).toBe("")
  })

  it("is strict about open objects on request", () =>
    expect(problems("JSON", object({ a: integer }), object({}), true)).toContain("/a: the writer's object is open"))
})

describe("Protobuf", () => {
  const text = `syntax = "proto3"; package shop; import "google/protobuf/timestamp.proto"; option java_package = "a.b";
    message Order { // the first
      reserved 9, 20 to 30; reserved "old";
      optional int32 count = 2; string order_id = 1; repeated sint64 numbers = 3; map<int32, Line> lines = 4; State state = 5;
      oneof payment { bytes token = 6; double cash = 7 [deprecated = true]; }
      google.protobuf.Timestamp at = 8; Order next = 10;
      message Line { fixed64 price = 1; }
      enum State { NEW = 0; PAID = 1; }
    }
    service Shop { rpc Place(stream Order) returns (Order.Line); }`
  const order = { order_id: "a", count: 0, numbers: [-1, 2], lines: { 7: { price: 5 } }, state: "PAID", cash: 1.5 }

  it("writes and reads the bytes of protobufjs", async () => {
    const { root } = protobuf.parse(text, { keepCase: true })
    root.addJSON(protobuf.common.get("google/protobuf/timestamp.proto")?.nested ?? {})
    const [ours, theirs] = [parse("PROTOBUF", text), root.lookupType("Order")]
    const bytes = Buffer.from(theirs.encode(theirs.fromObject(order)).finish())
    expect(ours.decode(bytes, 0, false)).toEqual({ ...order, token: null, at: null, next: null })
    expect(theirs.toObject(theirs.decode(ours.encode(order, false)), { longs: Number, enums: String })).toEqual(order)
    expect(ours.decode(Buffer.from([4, 0, 0]), 0, true)).toEqual({ price: 0 })
    await refusesOnlyWithPayloadError(ours)
  })

  it("is the same schema as text, in normal form and as a descriptor", () => {
    const old = 'message A { required string a = 1 [default = "x"]; repeated int32 b = 2 [packed = true]; extensions 5 to max; }'
    for (const first of [parse("PROTOBUF", text), parse("PROTOBUF", `${old} extend A { optional bool c = 5; }`)]) {
      for (const again of [first.normalText().schema, first.serialized?.()]) {
        expect(parse("PROTOBUF", again).identity()).toBe(first.identity())
      }
    }
  })

  it("refuses undeclared fields, wrong wire types and missing imports", () => {
    const schema = parse("PROTOBUF", text)
    expect(() => schema.decode(Buffer.from([0x58, 1]), 0, false)).toThrow("shop.Order has no field 11")
    expect(() => schema.decode(Buffer.from([0x52, 2, 0x08, 1]), 0, false)).toThrow("/next/order_id: has wire type 0, not 2")
    expect(() => schema.decode(Buffer.from([0x48, 1]), 0, false)).not.toThrow()
    const importing = 'syntax = "proto3"; package a; /* b */ import "b.proto"; message A { b.B b = 1; }'
    expect(() => parse("PROTOBUF", importing)).toThrow("the import b.proto is not among the references")
    const linked = parse("PROTOBUF", importing, { "b.proto": 'syntax = "proto3"; package b; message B { uint32 n = 1; }' })
    expect(() => linked.encode({ b: { n: -1 } }, false)).toThrow("/b/n: must be uint32")
  })

  it("has the imports of google/type", () => {
    const files =
      "calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text money month phone_number postal_address quaternion timeofday"
    const imports = files.split(" ").map((name) => `import "google/type/${name}.proto";`)
    const schema = parse("PROTOBUF", `syntax = "proto3"; ${imports.join("")} message A { google.type.PostalAddress to = 1; }`)
    expect(schema.encode({ to: { organization: "a" } }, false).toString("hex")).toBe("0a035a0161")
  })

  it("encodes and decodes any message by its name", () => {
    const schema = parse("PROTOBUF", text)
    const payload = schema.encode({ price: 5 }, true, "Order.Line")
    expect(schema.decode(payload, 0, true)).toEqual({ price: 5 })
    expect(schema.decode(payload.subarray(3), 0, false, { message: "shop.Order.Line" })).toEqual({ price: 5 })
    expect(() => schema.decode(payload, 0, true, { message: "Order" })).toThrow("is a shop.Order.Line, not a shop.Order")
  })

  it("cannot lose a required field", () =>
    expect(problems("PROTOBUF", "message M {}", "message M { required int32 a = 1; }")).toBe(
      "/M/a: the reader lacks this required field"
    ))

  const message = (body: string) => `syntax = "proto3"; message M { ${body} }`
  it.each([
    ["int64 renamed = 1; string more = 2;", "int32 a = 1; bool gone = 3;", ""],
    ["string a = 1;", "int32 a = 1;", "/M/a: field 1: int32 cannot be read as string"],
    ["int32 a = 1;", "repeated int32 a = 1;", "/M/a: field 1: repeated int32 cannot be read as int32"],
    [
      "oneof o { int32 a = 1; int32 b = 2; }",
      "int32 a = 1; int32 b = 2;",
      "/M/o: the writer may set several fields of this oneof"
    ],
    ["", "message N {}", "/M.N: the reader lacks this message"]
  ])("compares %s with %s", (reader, writer, found) => expect(problems("PROTOBUF", message(reader), message(writer))).toBe(found))
})

describe("payloads without a schema id", () => {
  const place = (...names: ReadonlyArray<string>) => record(...names.map((name) => ({ name, type: "double" })))
  const message = (body: string) => `syntax = "proto3"; message M { ${body} }`
  it.each<readonly [SchemaType, unknown, unknown, string]>([
    ["AVRO", place("lon", "lat"), place("lat", "lon"), "/lon: its bytes were those of lat"],
    ["AVRO", place("a", "b"), place("a"), "a field was added or removed"],
    ["AVRO", record({ name: "b", aliases: ["a"], type: "long" }), record({ name: "a", type: "int" }), ""],
    ["AVRO", ["int", "null"], ["null", "int"], "branches can only be appended"],
    ["PROTOBUF", message("int32 a = 1;"), message("int64 a = 1;"), "without changing values"],
    ["PROTOBUF", message(""), message("int64 a = 1;"), "reserved 1;"],
    ["PROTOBUF", message("reserved 1; int64 c = 2; bool d = 3;"), message("int64 a = 1; int32 b = 2;"), ""],
    ["PROTOBUF", `${message("")} message N {}`, `syntax = "proto3"; message N {} message M {}`, "N would be read as M"]
  ])("%s: %j after %j", (type, reader, writer, found) => {
    const all = parse(type, reader).problemsReadingBare?.(parse(type, writer)).join("; ")
    if (found === "") expect(all).toBe("")
    else expect(all).toContain(found)
  })
})

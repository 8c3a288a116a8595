/** Avro's logical types and Protobuf's well-known types in expressions, in templates, and on their way back into a payload. */
import type { ParsedSchema } from "@effectmq/registry/ParsedSchema"
import { parseSchema } from "@effectmq/registry/formats/parseSchema"
import { describe, expect, it } from "vitest"
import { Action } from "../src/core/Action.js"
import { compileLines } from "../src/connectors/webhook/core/batchLines.js"
import { type Environment, Frame } from "../src/core/Frame.js"
import { StoredInput } from "../src/core/Inputs.js"
import { type Holds, postgresValue } from "../src/connectors/postgres/core/postgresValue.js"
import { Query } from "../src/core/Query.js"
import { Template } from "../src/core/Template.js"
import { parseJson, RuleError, toJson } from "../src/core/Values.js"

const hex = (text: string) => Buffer.from(text, "hex")
const avro = (types: Record<string, unknown>) => {
  const fields = Object.entries(types).map(([name, type]) => ({ name, type }))
  return parseSchema({ type: "AVRO", schema: JSON.stringify({ type: "record", name: "R", fields }), dependencies: [] })
}
const imports = [
  ..."timestamp duration struct wrappers".split(" ").map((name) => `google/protobuf/${name}`),
  ..."date timeofday decimal".split(" ").map((name) => `google/type/${name}`),
  "confluent/type/decimal"
]
const proto = (type: string) =>
  parseSchema({
    type: "PROTOBUF",
    schema: `syntax = "proto3"; ${imports.map((name) => `import "${name}.proto";`).join("")} message M { ${type} x = 1; }`,
    dependencies: []
  })
const long = (logicalType: string) => ({ type: "long", logicalType })
const decimal = (precision: number, scale: number) => ({ type: "bytes", logicalType: "decimal", precision, scale })
const fixed = (size: number, logicalType: string) => ({ type: "fixed", name: "F", size, logicalType })
const date = { type: "int", logicalType: "date" }
const x = (type: unknown) => avro({ x: type })

/** `base` is the record in its base types. `schema_encode` writes by `target`. */
const frameOf = (schema: ParsedSchema, base: unknown, target = schema) => {
  const environment: Partial<Environment> = {
    decode: (payload, { hasBaseTypes }) => schema.decode(payload, 0, false, { hasLogicalValues: hasBaseTypes !== true }),
    encode: (value) => target.encode(value, false),
    schemaSteps: () => 0,
    random: Math.random
  }
  return new Frame(new StoredInput(schema.encode(base, false), [], {}), environment as Environment)
}

const valueOf = (expression: string, { environment, input }: Frame) =>
  new Query(`SELECT schema_decode(payload) AS d, ${expression} AS v FROM "t"`).run(new Frame(input, environment))[0]["v"]

const resultOf = (expression: string, frame: Frame): string => {
  try {
    return toJson(valueOf(expression, frame), frame)
  } catch (error) {
    if (error instanceof RuleError) return error.message
    throw error
  }
}

describe("a value keeps its meaning, and returns to the same bytes", () => {
  const struct = { fields: { a: { number_value: 1 }, fields: { list_value: { values: [{ null_value: "NULL_VALUE" }] } } } }
  const tree = { type: "record", name: "T", fields: [{ name: "next", type: ["null", "T", date] }] }
  it.each<[string, ParsedSchema, unknown]>([
    ["125.94", x(decimal(10, 2)), hex("3132")],
    ["-19.90", x(decimal(10, 2)), hex("f83a")],
    ["1.28", x(decimal(10, 2)), hex("0080")],
    ["-1.28", x(decimal(10, 2)), hex("80")],
    ["0.00", x(decimal(10, 2)), hex("00")],
    ["-0.001", x({ ...fixed(8, "decimal"), precision: 18, scale: 3 }), hex("ffffffffffffffff")],
    ["17014118346046923173168730371588410572.7", x(decimal(39, 1)), hex(`7f${"ff".repeat(15)}`)],
    ["19.99", x({ type: "bytes", logicalType: "big-decimal" }), hex("0407cf04")],
    ['"1969-12-31"', x(date), -1],
    ['"-000043-03-15"', x(date), -735_160],
    ['"+5881580-07-11"', x(date), 2 ** 31 - 1],
    ['"23:59:59.999"', x({ type: "int", logicalType: "time-millis" }), 86_399_999],
    ['"00:00:00.000001"', x(long("time-micros")), 1],
    ['"-292275055-05-16T16:47:04.192Z"', x(long("timestamp-millis")), -(2n ** 63n)],
    ['"1969-12-31T23:59:59.999999Z"', x(long("timestamp-micros")), -1],
    ['"+294247-01-10T04:00:54.775807Z"', x(long("timestamp-micros")), 2n ** 63n - 1n],
    ['"1677-09-21T00:12:43.145224192Z"', x(long("timestamp-nanos")), -(2n ** 63n)],
    ['"2023-11-14T22:13:20.123"', x(long("local-timestamp-millis")), 1_700_000_000_123],
    ['"1970-01-01T00:00:00.000001"', x(long("local-timestamp-micros")), 1],
    ['"2023-11-14T22:13:20.123456789"', x(long("local-timestamp-nanos")), 1_700_000_000_123_456_789n],
    ['"00112233-4455-6677-8899-aabbccddeeff"', x(fixed(16, "uuid")), hex("00112233445566778899aabbccddeeff")],
    ['{"months":1,"days":2,"milliseconds":4294967295}', x(fixed(12, "duration")), hex("0100000002000000ffffffff")],
    [
      '{"a":[null,0.49]}',
      x({ type: "map", values: { type: "array", items: ["null", decimal(4, 2)] } }),
      { a: [null, hex("31")] }
    ],
    ['{"next":{"next":"1970-01-02"}}', x(tree), { next: { next: 1 } }],
    ['"1969-12-31T23:59:59.000000001Z"', proto("google.protobuf.Timestamp"), { seconds: -1, nanos: 1 }],
    [
      '{"a":"0001-01-01T00:00:00.000000000Z"}',
      proto("map<string,google.protobuf.Timestamp>"),
      { a: { seconds: -62_135_596_800 } }
    ],
    ['["-0.500s","315576000000s"]', proto("repeated google.protobuf.Duration"), [{ nanos: -5e8 }, { seconds: 315_576_000_000 }]],
    ["18446744073709551615", proto("google.protobuf.UInt64Value"), { value: 2n ** 64n - 1n }],
    ["false", proto("google.protobuf.BoolValue"), {}],
    ["null", proto("google.protobuf.Int32Value"), null],
    ['{"a":1,"fields":[null]}', proto("google.protobuf.Struct"), struct],
    ['[{"a":1,"fields":[null]}]', proto("google.protobuf.Value"), { list_value: { values: [{ struct_value: struct }] } }],
    ['"1815-12-10"', proto("google.type.Date"), { year: 1815, month: 12, day: 10 }],
    ['{"year":0,"month":12,"day":10}', proto("google.type.Date"), { month: 12, day: 10 }],
    ['"09:30:00.000000005"', proto("google.type.TimeOfDay"), { hours: 9, minutes: 30, nanos: 5 }],
    ["-2.50", proto("google.type.Decimal"), { value: "-2.50" }],
    ["125.94", proto("confluent.type.Decimal"), { value: hex("3132"), precision: 5, scale: 2 }]
  ])("%s", (json, schema, base) => {
    const frame = frameOf(schema, { x: base })
    const payload = schema.encode({ x: base }, false)
    expect(resultOf("d.x", frame)).toBe(json)
    expect(valueOf("schema_encode('s', d)", frame)).toEqual(payload)
    expect(schema.encode(parseJson(`{"x":${json}}`), false)).toEqual(payload)
  })

  it.each([
    [[date, "long"], "020a"],
    [[long("timestamp-millis"), "double"], "020000000000001440"],
    [["double", decimal(4, 2)], "020231"],
    [["string", long("timestamp-micros"), date], "0402"],
    [[{ ...fixed(1, "decimal"), precision: 2 }, "bytes"], "020231"]
  ])("in its branch of %j", (union, payload) => {
    const schema = x(union)
    expect(schema.encode(schema.decode(hex(payload), 0, false, { hasLogicalValues: true }), false)).toEqual(hex(payload))
  })
})

describe("expressions", () => {
  const schema = avro({
    price: decimal(10, 2),
    day: date,
    ms: long("timestamp-millis"),
    ns: long("timestamp-nanos"),
    id: fixed(16, "uuid")
  })
  const id = "00112233445566778899aabbccddeeff"
  const base = { price: hex("07c6"), day: 19_675, ms: 1_700_000_000_123, ns: 1_700_000_000_123_456_789n, id: hex(id) }

  it.each([
    ["[d.price * 3, d.price + 0.2, -d.price, d.price * d.price, abs(-d.price) * 3]", "[59.70,20.10,-19.90,396.0100,59.70]"],
    ["[d.price / 100, d.price / 2, 0 / d.price, d.price / -3]", "[0.199,9.95,0,-6.633333333333333333333333333333333]"],
    ["d.price / 0", "d.price / 0: division by zero"],
    ["[d.price = 19.9, d.price * 100 = 1990, d.price < 19.900000000000001, d.price IN ('19.9')]", "[true,true,true,true]"],
    [
      "[round(d.price), float(d.price), float2str(d.price / 20, 2), str(d.price), 'x' + d.price]",
      '[20,19.9,"1.0","19.90","x19.90"]'
    ],
    [
      "[d.ms > 1700000000000, d.ms + 1, d.ns - 1, int(d.day)]",
      '[true,"2023-11-14T22:13:20.124Z","2023-11-14T22:13:20.123456788Z",19675]'
    ],
    ["[d.ns > d.ms, d.ns - d.ms, d.day < d.ms, d.ms = d.ns]", "[true,456789,true,false]"],
    ["[d.day = '2023-11-14', d.ms = '2023-11-15T00:13:20.123+02:00', d.ns > '2023-11-14']", "[true,true,true]"],
    ["d.day > '2023-02-30'", "d.day > '2023-02-30': cannot compare 2023-11-14 with \"2023-02-30\""],
    ["[format_date('second', 'Z', '%d %N', d.ns), rfc3339_to_unix_ts(d.day)]", '["14 123456789",1699920000]'],
    ["[substr(d.day, 0, 4), lower(bin2hexstr(d.id)), upper(d.id) = upper(str(d.id))]", `["2023","${id}",true]`],
    ["map_get('day', schema_decode('s', payload, 'base-types'))", "19675"]
  ])("%s", (expression, expected) => expect(resultOf(expression, frameOf(schema, base))).toBe(expected))

  it.each<[string, string, unknown, string]>([
    ["[d.x.seconds, map_get('x.nanos', d), map_get('nanos', d.x)]", "Timestamp", { seconds: 5, nanos: 6 }, "[5,6,6]"],
    ["[d.x + 1, d.x.value, d.x = 5, coalesce(d.x, 0), is_int(d.x)]", "Int64Value", { value: 5 }, "[6,5,true,5,true]"],
    ["[d.x AND true, NOT d.x, CASE WHEN d.x THEN 1 END, d.x.value]", "BoolValue", { value: true }, "[true,false,1,true]"],
    ["[d.x.a, d.x.fields.a.bool_value, map_put('b', 1, d.x)]", "Struct", { a: true }, '[true,true,{"a":true,"b":1}]'],
    ["[d.x[2], length(d.x), contains('a', d.x)]", "ListValue", ["a", 2], "[2,2,true]"]
  ])("%s of a %s", (expression, type, value, expected) =>
    expect(resultOf(expression, frameOf(proto(`google.protobuf.${type}`), { x: value }))).toBe(expected)
  )

  it("in templates", () => {
    const frame = frameOf(schema, base)
    frame.output = valueOf("d", frame) as Record<string, unknown>
    expect(new Template("${day}/${price}").text(frame)).toBe("2023-11-14/19.90")
    expect(String(new Template('{"a":${ns},"b":"${day}","c":${price}}').bytes(frame))).toBe(
      '{"a":"2023-11-14T22:13:20.123456789Z","b":"2023-11-14","c":19.90}'
    )
    expect(compileLines("influxdb", 'm p=${price},d="${day}" ${ns}')(frame, "")).toBe(
      'm p=19.90,d="2023-11-14" 1700000000123456789\n'
    )
  })

  it.each([
    ["${ms}", "ns", "1700000000123000000"],
    ["${ms}", "u", "1700000000123000"],
    ["${ms}", "ms", "1700000000123"],
    ["${day}", "s", "1699920000"],
    ["${str(ns)}", "ns", "1700000000123456789"],
    ["${int(ms)}", "ns", "1700000000123"],
    ["${ms}000", "u", "1700000000123000"],
    ["${ns}", "ms", undefined]
  ])("in the InfluxDB timestamp %s with the precision %s", (timestamp, precision, expected) => {
    const frame = frameOf(schema, base)
    frame.output = valueOf("d", frame) as Record<string, unknown>
    const line = () => compileLines("influxdb", `m v=1 ${timestamp}`, precision)(frame, "")
    if (expected === undefined) expect(line).toThrow("finer than the precision")
    else expect(line()).toBe(`m v=1 ${expected}\n`)
  })

  it("fail for a malformed decimal, and only where it is used", () => {
    const frame = frameOf(avro({ x: { type: "bytes", logicalType: "big-decimal" }, y: "int" }), { x: hex("3132"), y: 1 })
    expect([resultOf("d.y", frame), resultOf("d.x", frame)]).toEqual(["1", expect.stringContaining("big-decimal is malformed")])
  })

  it("fail for a small payload that stands for a huge number of digits", () => {
    const frame = frameOf(x({ type: "array", items: decimal(400, 400) }), { x: Array(1000).fill(hex("")) })
    expect(resultOf("1", frame)).toContain("too many values")
  })
})

describe("schema_encode to another type", () => {
  const [micros, millis] = [x(long("timestamp-micros")), x(long("timestamp-millis"))]
  it.each<[ParsedSchema, unknown, ParsedSchema, unknown]>([
    [millis, -1, micros, -1000],
    [micros, -1000, x(["null", long("timestamp-millis")]), -1],
    [micros, 1, millis, /a timestamp with at most 3 digits/],
    [micros, 7, x("long"), 7],
    [x("long"), 7, micros, 7],
    [micros, -1, proto("google.protobuf.Timestamp"), { seconds: -1, nanos: 999_999_000 }],
    [proto("google.protobuf.Timestamp"), { seconds: 1 }, micros, 1_000_000],
    [proto("google.protobuf.Int32Value"), { value: 4 }, x(["null", "int"]), 4],
    [x(long("time-micros")), 1, micros, /a timestamp/],
    [x(decimal(10, 2)), hex("07c6"), x(decimal(10, 1)), hex("00c7")],
    [x(decimal(10, 2)), hex("3132"), x(decimal(10, 1)), /1 after it/],
    [x(decimal(10, 2)), hex("3132"), x(decimal(4, 2)), /at most 2 digits before/],
    [x(decimal(10, 2)), hex("3132"), x("string"), "125.94"],
    [x("string"), "12", x(decimal(10, 2)), hex("04b0")],
    [x(date), 3, x("int"), 3],
    [millis, 5, x(["null", "double", long("timestamp-nanos")]), 5_000_000],
    [x("bytes"), hex("ff00"), x(["null", "bytes"]), hex("ff00")],
    [x("bytes"), hex("ff00"), proto("bytes"), hex("ff00")],
    [x("string"), "twelve", x(decimal(10, 2)), /must be a decimal/]
  ])("keeps the value or fails: %#", (from, base, to, expected) => {
    const [frame, expression] = [frameOf(from, { x: base }, to), "schema_encode('s', d)"]
    if (expected instanceof RegExp) expect(resultOf(expression, frame)).toMatch(expected)
    else expect(to.decode(valueOf(expression, frame) as Buffer, 0, false)).toEqual({ x: expected })
    frame.output = { d: valueOf("d", frame) }
    for (const payload of ["${d}", '{ "x": ${d.x} }']) {
      const render = () => new Action({ to: "queue", queue: "q", schema: "s", payload }, false).render(frame, () => "")
      if (expected instanceof RegExp) expect(render).toThrow(expected)
      else expect(to.decode(render().content.payload as Buffer, 0, false), payload).toEqual({ x: expected })
    }
  })

  it("lets a template give bytes to a string as Base64, and append digits to a count", () => {
    const to = avro({ text: "string", at: long("timestamp-micros") })
    const frame = frameOf(avro({ b: "bytes", at: long("timestamp-millis") }), { b: hex("ff00"), at: 5 }, to)
    frame.output = valueOf("d", frame) as Record<string, unknown>
    const action = new Action({ to: "queue", queue: "q", schema: "s", payload: '{"text":${b},"at":${int(at)}000}' }, false)
    expect(to.decode(action.render(frame, () => "").content.payload as Buffer, 0, false)).toEqual({ text: "/wA=", at: 5000 })
  })

  it("converts a plain number of milliseconds that is passed as text", () => {
    const expression = "schema_encode('s', map_put('x', unix_ts_to_rfc3339(d.x, 'millisecond'), map_new()))"
    const encoded = valueOf(expression, frameOf(x("long"), { x: 1_700_000_000_123 }, micros)) as Buffer
    expect(micros.decode(encoded, 0, false)).toEqual({ x: 1_700_000_000_123_000 })
  })

  it("rounds to a double", () => {
    const [double, struct] = [x(["null", "double"]), proto("google.protobuf.Struct")]
    const time = valueOf("schema_encode('s', d)", frameOf(x(long("timestamp-nanos")), { x: 2n ** 53n + 1n }, double))
    expect(double.decode(time as Buffer, 0, false)).toEqual({ x: 2 ** 53 })
    const map = valueOf(`schema_encode('s', '{"x":{"id":9007199254740993}}')`, frameOf(double, {}, struct))
    expect(struct.decode(map as Buffer, 0, false)).toMatchObject({ x: { fields: { id: { number_value: 2 ** 53 } } } })
  })
})

describe("arithmetic on a time", () => {
  const schema = avro({ day: date, ms: long("timestamp-millis"), us: long("timestamp-micros"), clock: long("time-micros") })
  const base = { day: 19_675, ms: 1_700_000_000_123, us: 1_700_000_001_623_000, clock: 1_000_000 }
  const frameFor = (target?: ParsedSchema) => frameOf(schema, base, target)

  it.each([
    ["d.us + 1", '"2023-11-14T22:13:21.623001Z"'],
    ["d.ms - 123", '"2023-11-14T22:13:20.000Z"'],
    ["1 + d.day", '"2023-11-15"'],
    ["floor(d.us / 60000000) * 60000000", '"2023-11-14T22:13:00.000000Z"'],
    ["[d.ms / 1000, d.ms + 0.5, d.us - d.ms, int(d.us) + 1]", "[1700000000.123,1700000000123.5,1500000,1700000001623001]"],
    ["[d.ms + 1500 = d.us, d.day + 1 > d.us, d.ms + 1 > 5, d.day + 1 = '2023-11-15']", "[true,true,true,true]"],
    ["unix_ts_to_rfc3339(d.us + 1)", '"2023-11-14T22:13:21+00:00"']
  ])("%s in JSON", (expression, expected) => expect(resultOf(expression, frameFor())).toBe(expected))

  it.each<[string, Holds, RegExp]>([
    ["d.us + 1", "timestamp", /^2023-11-14T22:13:21.6230010*Z$/],
    ["d.day + 1", "timestamp", /^2023-11-15T00:00:00.0*Z$/],
    ["d.day + 1", "date", /^2023-11-15$/],
    ["d.ms div 1000", "timestamp", /^2023-11-14T22:13:20.0*Z$/],
    ["d.us * 0.001", "timestamp", /^2023-11-14T22:13:21.6230*Z$/],
    ["d.ms + (d.us - d.ms)", "timestamp", /^2023-11-14T22:13:21.6230*Z$/],
    ["(d.ms + d.us) / 2", "timestamp", /^2023-11-14T22:13:20.8730*Z$/],
    ["d.us - d.ms", "interval", /^1.500s$/],
    ["(d.us - d.ms) / 1000000", "interval", /^1.5$/],
    ["(d.us - d.ms) * 2", "interval", /is ambiguous/],
    ["d.clock + 1", "other", /^00:00:01.0000010*$/],
    ["d.us + 1", "integer", /^1700000001623001$/]
  ])("%s in PostgreSQL's %s", (expression, holds, expected) => {
    const frame = frameFor()
    const stored = () => {
      try {
        return String(postgresValue(holds, false, valueOf(expression, frame), frame))
      } catch (error) {
        return (error as RuleError).message
      }
    }
    expect(stored()).toMatch(expected)
  })

  it.each<[string, ParsedSchema, unknown]>([
    ["d.ms", x(long("timestamp-micros")), 1_700_000_000_123_000],
    ["d.ms + 1", x(long("timestamp-micros")), 1_700_000_000_124_000],
    ["d.ms * 1000", x(long("timestamp-micros")), 1_700_000_000_123_000],
    ["d.us div 1000000 * 1000000", x(["null", long("timestamp-millis")]), 1_700_000_001_000],
    ["d.us + 1", x(long("timestamp-millis")), /at most 3 digits/],
    ["d.us + 1", x(["null", long("timestamp-millis")]), /x/],
    ["d.us + 1", x(["null", "long"]), 1_700_000_001_623_001],
    ["int(d.us)", x(long("timestamp-millis")), 1_700_000_001_623_000],
    ["d.us + 1", proto("google.protobuf.Timestamp"), { seconds: 1_700_000_001, nanos: 623_001_000 }],
    ["d.us - d.ms", proto("google.protobuf.Duration"), { seconds: 1, nanos: 500_000_000 }]
  ])("%s through a template into a schema: %#", (expression, target, expected) => {
    const frame = frameFor(target)
    frame.output = { d: valueOf("d", frame) }
    for (const payload of [`{"x":\${${expression}}}`, `\${map_put('x', ${expression}, map_new())}\n`]) {
      const render = () => new Action({ to: "queue", queue: "q", schema: "s", payload }, false).render(frame, () => "")
      if (expected instanceof RegExp) expect(render).toThrow(expected)
      else expect(target.decode(render().content.payload as Buffer, 0, false), payload).toEqual({ x: expected })
    }
  })

  it.each([
    ["${ms + 1}", "1700000000124000000"],
    ["${ms * 1000000 + 7}", "1700000000123000007"]
  ])("in the InfluxDB timestamp %s", (timestamp, expected) => {
    const frame = frameFor()
    frame.output = valueOf("d", frame) as Record<string, unknown>
    expect(compileLines("influxdb", `m v=\${ms + 1} ${timestamp}`)(frame, "")).toBe(`m v=1700000000124 ${expected}\n`)
  })
})

it("a JSON number keeps its digits when it is passed on, and computes as a double", () => {
  const schema = parseSchema({ type: "JSON", schema: "{}", dependencies: [] })
  const frame = frameOf(schema, parseJson('{"a":19.90,"n":2.0,"e":1e3}'), avro({ a: "double", n: "int", e: ["null", "long"] }))
  expect(resultOf("[payload.a, d, str(payload.e)]", frame)).toBe('[19.90,{"a":19.90,"n":2.0,"e":1e3},"1000"]')
  expect(resultOf("[payload.a * 1, payload.n = 2, is_int(payload.n), sprintf('~b', payload.n)]", frame)).toBe(
    '[19.9,true,true,"2"]'
  )
  expect(valueOf("schema_encode('s', payload)", frame)).toEqual(hex("6666666666e633400402d00f"))
  expect(compileLines("influxdb", "m n=${payload.n}i")(frame, "")).toBe("m n=2i\n")
})

describe("a JSON number has its shortest form", () => {
  const schema = parseSchema({ type: "JSON", schema: "{}", dependencies: [] })
  const frame = frameOf(schema, parseJson('{"a":2.0,"l":[2.0,3.50],"m":{"2":"two"},"big":1e22}'))

  it.each([
    ["'dev/' + payload.a", "dev/2"],
    ["concat(payload.a, 'x')", "2x"],
    ["str(payload.l)", "[2,3.5]"],
    ["json_encode(payload.l)", "[2,3.5]"],
    ["join_to_string(',', payload.l)", "2,3.5"],
    ["md5(payload.a)", "c81e728d9d4c2f636f067f89cc14862c"],
    ["map_get(str(payload.a), payload.m)", "two"],
    ["sprintf('~b ~p', payload.big, payload.a)", "1e+22 2"]
  ])("in %s", (expression, expected) => expect(valueOf(expression, frame)).toBe(expected))

  it.each([
    ["${payload.a}", "2", "2.0"],
    ["a=${payload.a}", "a=2", "a=2.0"],
    ['{"l":${payload.l},"a":"${payload.a}"}', '{"l":[2,3.5],"a":"2"}', '{"l":[2.0,3.50],"a":"2.0"}']
  ])("in a topic, a key and a header, but not in the payload: %s", (template, shortest, verbatim) => {
    const action = new Action(
      { to: "topic", topic: "t${payload.a}", key: template, headers: { h: template }, payload: template },
      false
    )
    const { content, destination } = action.render(frame, () => "")
    expect(destination).toEqual({ to: "topic", topic: "t2", key: Buffer.from(shortest) })
    expect([String(content.headers.at(-1)?.value), String(content.payload)]).toEqual([shortest, verbatim])
    expect(compileLines("text", template)(frame, "")).toBe(`${verbatim}\n`)
  })
})

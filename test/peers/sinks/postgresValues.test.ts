/**
 * Avro's logical types and Protobuf's well-known types reach real PostgreSQL with their values: from a connector's columns, and through a rule.
 */
import { framed } from "@effectmq/registry/payloads/Frame"
import { parseSchema } from "@effectmq/registry/formats/parseSchema"
import { afterAll, beforeAll, expect, it } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { adminOf } from "../../support/Pipelines.js"
import { type PostgresPeer, startPostgres } from "./PostgresPeer.mjs"

let server: PostgresPeer
let broker: BrokerProcess
let admin: ReturnType<typeof adminOf>

beforeAll(async () => {
  ;[server, broker] = await Promise.all([freePort().then(startPostgres), BrokerProcess.start({})])
  admin = adminOf(broker)
  await server.query("CREATE TYPE item AS (price numeric, day date, at timestamptz, count int)")
})
afterAll(() => Promise.all([broker?.remove(), server?.stop()]))

/** The type in the schema, the value in its base type, the type of the column, and the text that PostgreSQL then shows. */
type Case = readonly [type: unknown, base: unknown, column: string, expected: string | null]

const hex = (text: string) => Buffer.from(text, "hex")
const long = (logicalType: string) => ({ type: "long", logicalType })
const decimal = (precision: number, scale: number) => ({ type: "bytes", logicalType: "decimal", precision, scale })
const fixed = (size: number, logicalType: string) => ({ type: "fixed", name: logicalType, size, logicalType })
const date = { type: "int", logicalType: "date" }
const recordOf = (name: string, types: Record<string, unknown>) => ({
  type: "record",
  name,
  fields: Object.entries(types).map(([name, type]) => ({ name, type }))
})
const line = recordOf("Line", { price: decimal(4, 2), day: date, at: long("timestamp-micros"), count: decimal(4, 2) })

const avroCases: ReadonlyArray<Case> = [
  [decimal(10, 2), hex("3132"), "numeric(10, 2)", "125.94"],
  [decimal(10, 2), hex("f83a"), "numeric", "-19.90"],
  [decimal(10, 2), hex("04b0"), "int", "12"],
  [decimal(39, 1), hex(`80${"00".repeat(15)}`), "numeric", "-17014118346046923173168730371588410572.8"],
  [{ ...fixed(8, "decimal"), precision: 18, scale: 3 }, hex("ffffffffffffffff"), "text", "-0.001"],
  [{ type: "bytes", logicalType: "big-decimal" }, hex("0407cf04"), "float8", "19.99"],
  ["long", -(2n ** 63n), "bigint", "-9223372036854775808"],
  [date, -1, "date", "1969-12-31"],
  [date, -735_160, "date", "0044-03-15 BC"],
  [date, 2_932_897, "date", "10000-01-01"],
  [{ type: "int", logicalType: "time-millis" }, 86_399_999, "time", "23:59:59.999"],
  [long("time-micros"), 1, "time", "00:00:00.000001"],
  [long("timestamp-millis"), -1, "timestamptz", "1969-12-31 23:59:59.999+00"],
  [long("timestamp-millis"), 1_700_000_000_123, "bigint", "1700000000123"],
  [long("timestamp-micros"), -1, "timestamptz", "1969-12-31 23:59:59.999999+00"],
  [long("timestamp-micros"), 253_402_300_799_999_999n, "timestamp", "9999-12-31 23:59:59.999999"],
  [long("timestamp-micros"), -63_517_824_000_000_000n, "timestamptz", "0044-03-15 00:00:00+00 BC"],
  [long("timestamp-nanos"), 1_700_000_000_123_456_089n, "timestamptz", "2023-11-14 22:13:20.123456+00"],
  [long("timestamp-nanos"), 1_700_000_000_123_456_789n, "text", "2023-11-14T22:13:20.123456789Z"],
  [long("local-timestamp-millis"), -86_400_000, "timestamp", "1969-12-31 00:00:00"],
  [long("local-timestamp-micros"), 1, "timestamp", "1970-01-01 00:00:00.000001"],
  [long("local-timestamp-nanos"), 1000, "timestamp", "1970-01-01 00:00:00.000001"],
  [fixed(16, "uuid"), hex("00112233445566778899aabbccddeeff"), "uuid", "00112233-4455-6677-8899-aabbccddeeff"],
  [fixed(12, "duration"), hex("0e00000002000000ffffffff"), "interval", "1 year 2 mons 2 days 1193:02:47.295"],
  [["null", decimal(4, 2)], null, "numeric", null],
  [["null", "string", date], 0, "date", "1970-01-01"],
  [{ type: "array", items: ["null", decimal(4, 2)] }, [hex("31"), null, hex("07c6")], "numeric[]", "{0.49,NULL,19.90}"],
  [{ type: "array", items: long("timestamp-millis") }, [-1000], "timestamptz[]", '{"1969-12-31 23:59:59+00"}'],
  [{ type: "map", values: decimal(4, 2) }, { a: hex("07c6") }, "jsonb", '{"a": 19.90}'],
  [line, { price: hex("07c7"), day: -1, at: 1, count: hex("64") }, "item", '(19.91,1969-12-31,"1970-01-01 00:00:00.000001+00",1)']
]

const protobufCases: ReadonlyArray<Case> = [
  ["google.protobuf.Timestamp", { seconds: -1, nanos: 5000 }, "timestamptz", "1969-12-31 23:59:59.000005+00"],
  ["google.protobuf.Timestamp", { seconds: -62_135_596_800, nanos: 1 }, "text", "0001-01-01T00:00:00.000000001Z"],
  ["google.protobuf.Timestamp", null, "timestamptz", null],
  ["google.protobuf.Duration", { seconds: -3600, nanos: -5e8 }, "interval", "-01:00:00.5"],
  ["repeated google.protobuf.Duration", [{ seconds: 315_576_000_000 }], "interval[]", "{87660000:00:00}"],
  ["google.protobuf.UInt64Value", { value: 2n ** 64n - 1n }, "numeric", "18446744073709551615"],
  ["google.protobuf.Int64Value", { value: -(2n ** 63n) }, "bigint", "-9223372036854775808"],
  ["google.protobuf.DoubleValue", { value: Number.NaN }, "float8", "NaN"],
  ["google.protobuf.BoolValue", {}, "bool", "false"],
  ["google.protobuf.StringValue", { value: "é" }, "text", "é"],
  ["google.protobuf.BytesValue", { value: hex("0141") }, "bytea", "\\x0141"],
  ["google.protobuf.Struct", { a: [1, null, { b: "c" }] }, "jsonb", '{"a": [1, null, {"b": "c"}]}'],
  ["google.protobuf.Value", { null_value: "NULL_VALUE" }, "text", null],
  ["google.protobuf.ListValue", ["a", "b"], "text[]", "{a,b}"],
  ["google.type.Date", { year: 1815, month: 12, day: 10 }, "date", "1815-12-10"],
  ["google.type.TimeOfDay", { hours: 9, nanos: 1000 }, "time", "09:00:00.000001"],
  ["google.type.Decimal", { value: "-2.50" }, "numeric", "-2.50"],
  ["confluent.type.Decimal", { value: hex("3132"), scale: 2 }, "numeric", "125.94"]
]

const byName = <A>(cases: ReadonlyArray<Case>, part: (one: Case, name: string) => A) =>
  Object.fromEntries(cases.map((one, at) => [`c${at}`, part(one, `c${at}`)]))

const imports = [
  ..."timestamp duration struct wrappers".split(" ").map((name) => `google/protobuf/${name}`),
  ..."date timeofday decimal".split(" ").map((name) => `google/type/${name}`),
  "confluent/type/decimal"
].map((name) => `import "${name}.proto";`)
const protobufFields = protobufCases.map(([type], at) => `${type} c${at} = ${at + 1};`)

const delivered = async (connector: string) => {
  const status = await admin.status(`connectors/${connector}`, ({ deadLetters, sent }) => sent + deadLetters > 0)
  expect(status, JSON.stringify(status)).toMatchObject({ sent: 1 })
}

it.each([
  [
    "AVRO",
    avroCases,
    JSON.stringify(
      recordOf(
        "Row",
        byName(avroCases, ([type]) => type)
      )
    )
  ],
  ["PROTOBUF", protobufCases, `syntax = "proto3"; ${imports.join(" ")} message Row { ${protobufFields.join(" ")} }`]
] as const)("%s", async (type, cases, schema) => {
  const topic = type.toLowerCase()
  const { id } = await admin.call("POST", `schemas/${topic}-value/versions`, { type, schema })
  const row = byName(cases, ([, base]) => base)
  const payload = framed(id, parseSchema({ type, schema, dependencies: [] }).encode(row, true))
  const [copy, direct, ruled] = ["copy", "direct", "ruled"].map((name) => `${topic}_${name}`)
  const declared = Object.values(byName(cases, ([, , column], name) => `${name} ${column}`)).join()
  for (const table of [copy, direct, ruled]) await server.query(`CREATE TABLE ${table} (${declared})`)
  for (const name of [topic, copy]) await admin.put(`topics/${name}`, { partitions: 1 })
  await admin.call("POST", `records/${topic}`, { payloadBase64: payload.toString("base64") })

  const sink = (table: string, more: object) =>
    admin.put(`connectors/${table}`, { type: "postgres", url: server.url, table, ...more })
  const rule = (name: string, action: object) => {
    // In JSON a time is text, so a column of integers needs its count.
    const selected = byName(cases, ([type, , column], name) => {
      const value = `map_get('${name}', schema_decode(payload))`
      return `${column === "bigint" && JSON.stringify(type).includes("timestamp-") ? `int(${value})` : value} AS ${name}`
    })
    const fields = Object.values(selected)
    return admin.put(`rules/${name}`, {
      sql: `SELECT ${fields.join()} FROM "$topics/${topic}"`,
      actions: [action],
      start: "earliest"
    })
  }
  const columns = byName(cases, (_, name) => `map_get('${name}', schema_decode(payload))`)
  await sink(direct, { topic, columns, start: "earliest" })
  await sink(ruled, {})
  await rule(ruled, { to: "connector", connector: ruled })
  await sink(copy, { topic: copy, columns, start: "earliest" })
  await rule(copy, { to: "topic", topic: copy, schema: `${topic}-value` })

  for (const table of [direct, ruled, copy]) {
    await delivered(table)
    const rows = await server.query(`SELECT ${Object.keys(row).map((name) => `${name}::text`)} FROM ${table}`)
    expect(rows, table).toEqual([byName(cases, ([, , , expected]) => expected)])
  }
})

it("a time reaches a numeric field of a composite type as its count", async () => {
  await server.query(`CREATE DOMAIN millis AS bigint; CREATE TYPE stamp AS (ms millis, us numeric[], at timestamptz);
    CREATE TYPE event AS (ms timestamptz, stamps stamp[]); CREATE TABLE events (event event)`)
  const ms = long("timestamp-millis")
  const stamp = recordOf("Stamp", { ms, us: { type: "array", items: long("timestamp-micros") } })
  const schema = JSON.stringify(recordOf("Event", { ms, stamps: { type: "array", items: stamp } }))
  const { id } = await admin.call("POST", "schemas/events-value/versions", { type: "AVRO", schema })
  const encoded = parseSchema({ type: "AVRO", schema, dependencies: [] }).encode({ ms: 0, stamps: [{ ms: 5, us: [7] }] }, true)
  await admin.put("topics/events", { partitions: 1 })
  await admin.call("POST", "records/events", { payloadBase64: framed(id, encoded).toString("base64") })
  const source = { topic: "events", columns: { event: "schema_decode(payload)" }, start: "earliest" }
  await admin.put("connectors/events", { type: "postgres", url: server.url, table: "events", ...source })
  await delivered("events")
  expect(await server.query("SELECT event::text FROM events")).toEqual([{ event: '("1970-01-01 00:00:00+00","{""(5,{7},)""}")' }])
})

it("a JSON number keeps its digits, and a whole one fits an integer", async () => {
  await server.query("CREATE TABLE prices (price numeric, label text, doc jsonb, count int, counts int[])")
  await admin.put("topics/prices", { partitions: 1 })
  await admin.call("POST", "records/prices", {
    payload: '{"price":19.90,"label":19.90,"doc":[19.90],"count":2.0,"counts":[1e3]}'
  })
  await admin.put("connectors/prices", { type: "postgres", url: server.url, table: "prices", topic: "prices", start: "earliest" })
  await delivered("prices")
  expect(await server.query("SELECT prices::text FROM prices")).toEqual([{ prices: "(19.90,19.9,[19.90],2,{1000})" }])
})

/** Records of one version of a schema in the columns of another, and when the raw value is kept. */
import { framed } from "@effectmq/registry/payloads/Frame"
import type { SchemaSource } from "@effectmq/registry/ParsedSchema"
import { parseSchema } from "@effectmq/registry/formats/parseSchema"
import { Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { takeThreadSharesFrom } from "@effectmq/runtime/memory/threadShares"
import { describe, expect, it, onTestFinished } from "vitest"
import { Columns } from "../src/Columns.js"
import { columnTypeOf } from "../src/ColumnType.js"
import type { FileSchema } from "../src/EncoderCalls.js"
import { ValueReader } from "../src/ValueReader.js"

const avro = (...fields: ReadonlyArray<object>): SchemaSource => ({
  type: "AVRO",
  schema: JSON.stringify({ type: "record", name: "R", fields }),
  dependencies: []
})
const proto = (text: string): SchemaSource => ({ type: "PROTOBUF", schema: `syntax = "proto3"; ${text}`, dependencies: [] })
const json = (properties: object): SchemaSource => ({ type: "JSON", schema: JSON.stringify({ properties }), dependencies: [] })
const x = (type: unknown, more = {}) => avro({ name: "x", type, ...more })
const decimal = (scale: number, precision = 10) => x({ type: "bytes", logicalType: "decimal", precision, scale })
const hex = (text: string) => Buffer.from(text, "hex")

const readerOf = (columns: SchemaSource, more: Partial<FileSchema> = {}, keepsBaseTypes = false) =>
  new ValueReader(
    { columns, bound: undefined, isPinned: false, others: [], framing: undefined, message: undefined, ...more },
    keepsBaseTypes
  )

const read = (columns: SchemaSource, writer: SchemaSource, value: unknown) => {
  const reader = readerOf(columns)
  reader.add(1, writer)
  return reader.read(framed(1, Buffer.isBuffer(value) ? value : parseSchema(writer).encode(value, true)), [])
}

describe("a record of another version", () => {
  const event = (name: string) => ({ type: "record", name, fields: [{ name: "id", type: "int" }] })
  const stamped = proto('import "google/protobuf/timestamp.proto"; message M { google.protobuf.Timestamp x = 1; }')
  const dated = proto('import "google/type/date.proto"; message M { google.type.Date x = 1; }')
  const cents = { type: "bytes", logicalType: "decimal", precision: 10, scale: 2 }
  const duration = { type: "fixed", name: "D", size: 12, logicalType: "duration" }
  const longest = { months: 1n, days: 2n, milliseconds: 2n ** 32n - 1n }
  const own = (source: SchemaSource) => [source, source] as const
  it.each([
    ["an alias", x("double", { aliases: ["y"] }), avro({ name: "y", type: "int" }), { y: 3 }, 3, false],
    ["a default", x("bytes", { default: "\u00ff" }), avro(), {}, hex("ff"), false],
    ["a removed field", x("int", { default: 1 }), avro({ name: "y", type: "int" }), { y: 3 }, 1, true],
    ["a long that a double rounds", x("double"), x("long"), { x: 2n ** 60n + 1n }, 2 ** 60, true],
    ["a larger scale", decimal(3), decimal(2), { x: hex("f831") }, -19_990n, false],
    ["a smaller scale", decimal(1), decimal(2), { x: hex("07cf") }, null, true],
    ["too many digits", ...own(decimal(0, 2)), { x: hex("07cf") }, null, true],
    ["a wide decimal", ...own(decimal(5, 50)), { x: hex("f831") }, "-0.01999", false],
    ["a big-decimal", ...own(x({ type: "bytes", logicalType: "big-decimal" })), { x: hex("0407cf04") }, "19.99", false],
    ["a time past midnight", ...own(x({ type: "int", logicalType: "time-millis" })), { x: 86_400_000 }, null, true],
    ["a union of records", ...own(x([event("Created"), event("Deleted")])), { x: { id: 1 } }, '{"id":1}', true],
    ["a map with NaN", ...own(x({ type: "map", values: "double" })), { x: { a: Number.NaN } }, '{"a":"NaN"}', false],
    ["a map of decimals", ...own(x({ type: "map", values: cents })), { x: { a: hex("3132") } }, '{"a":125.94}', true],
    ["a union with a date", ...own(x(["string", { type: "int", logicalType: "date" }])), { x: -1 }, '"1969-12-31"', true],
    ["a duration", ...own(x(duration)), { x: hex("0100000002000000ffffffff") }, longest, false],
    ["a renamed number", proto("message M { int64 x = 1; }"), proto("message M { int32 y = 1; }"), { y: -1 }, -1n, false],
    ["a reserved number", ...own(proto("message M { int32 x = 1; reserved 2; }")), hex("0008011001"), 1, true],
    ["a message in two parts", ...own(stamped), hex("000a0208010a0310e807"), 1_000_001n, false],
    ["nanoseconds", ...own(stamped), { x: { seconds: 1, nanos: 1 } }, 1_000_000n, true],
    ["a date without a day", ...own(dated), { x: { year: 2026, month: 1 } }, null, true],
    ["an undeclared property", ...own(json({ x: { type: "number" } })), { x: 1, y: 2 }, 1, true],
    ["an integer beyond 64 bits", ...own(json({ x: { type: "integer" } })), { x: 2n ** 64n }, null, true],
    ["a lone surrogate", ...own(json({ x: { type: "string" } })), { x: "\ud800" }, null, true]
  ])("with %s", (_, columns, writer, value, cell, hasLoss) =>
    expect(read(columns, writer, value)).toEqual({ cells: { x: cell }, hasLoss })
  )

  it("of another message stays raw", () => {
    const [first, second] = ["message A { int32 x = 1; }", "message B { int32 x = 1; }"]
    expect(read(proto(first + second), proto(second + first), { x: 1 })).toBeUndefined()
  })
})

it("keeps a payload without a schema id raw if versions read it differently", () => {
  const place = (...names: ReadonlyArray<string>) => avro(...names.map((name) => ({ name, type: "int" })))
  const bare = (more: Partial<FileSchema>) => readerOf(place("lon", "lat"), { framing: "bare", ...more }).read(hex("0204"), [])
  expect(bare({ others: [place("lat", "lon")] })).toBeUndefined()
  expect(bare({ others: [place("lon")] })).toEqual({ cells: { lon: 1, lat: 2 }, hasLoss: false })
  const pinned = { bound: place("lat", "lon"), isPinned: true, others: [place("lon", "lat")] }
  expect(bare(pinned)).toEqual({ cells: { lat: 1, lon: 2 }, hasLoss: true })
})

it("keeps the digits of a JSON number in JSON text, and loses nothing in a double", () => {
  const source = json({ x: { type: "number" }, y: {} })
  expect(read(source, source, Buffer.from('{"x":19.90,"y":[19.90]}'))).toEqual({
    cells: { x: 19.9, y: "[19.90]" },
    hasLoss: false
  })
})

it.each([
  ["timestamp-millis", "3"],
  ["timestamp-micros", '"1970-01-01T00:00:00.000003Z"'],
  ["local-timestamp-millis", '"1970-01-01T00:00:00.003"']
])("shows a %s in JSON text as %s", (logicalType, text) => {
  const source = x({ type: "map", values: { type: "long", logicalType } })
  expect(read(source, source, { x: { a: 3 } })?.cells).toEqual({ x: `{"a":${text}}` })
})

it("keeps the base types of release 0.6.0 on request", () => {
  const reader = readerOf(decimal(2), { framing: "bare" }, true)
  expect(columnTypeOf(reader.shape, true)).toMatchObject({ fields: [{ type: { type: "bytes" } }] })
  expect(reader.read(hex("0407cf"), [])).toEqual({ cells: { x: hex("07cf") }, hasLoss: false })
})

it("renames only the fields whose names are reserved", () => {
  const fields = ["Date", "date_", "_offset"].map((name) => ({ name, type: { type: "string" } as const }))
  expect(new Columns({ type: "struct", fields }, ["date"]).all.slice(0, 3).map(({ name }) => name)).toEqual([
    "Date__",
    "date_",
    "_offset_"
  ])
})

it("a small node keeps the raw value of a payload with too many cells, and does not take the reading of another version", () => {
  const list = x({ type: "array", items: "int" })
  const payload = parseSchema(list).encode({ x: Array(100_000).fill(0) }, false)
  const readBare = (others: ReadonlyArray<SchemaSource>) => readerOf(list, { framing: "bare", others }).read(payload, [])
  expect(readBare([])).toMatchObject({ hasLoss: false })
  takeThreadSharesFrom(new Budget({ workingBytes: 80 * 2 ** 20 }))
  onTestFinished(() => takeThreadSharesFrom(noBudget))
  expect(readBare([])).toBeUndefined()
  expect(readBare([x({ type: "fixed", name: "F", size: payload.length })])).toBeUndefined()
})

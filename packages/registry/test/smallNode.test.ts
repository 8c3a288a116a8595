/** What a node with a budget of 256 MiB decodes. */
import type { SchemaType } from "@effectmq/schemas/metadata/Registry"
import { Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { takeThreadSharesFrom } from "@effectmq/runtime/memory/threadShares"
import { afterEach, expect, it } from "vitest"
import { parseSchema } from "../src/formats/parseSchema.js"

const useSmallNode = () => takeThreadSharesFrom(new Budget({ workingBytes: 80 * 2 ** 20 }))

afterEach(() => {
  takeThreadSharesFrom(noBudget)
})

const decode = (type: SchemaType, schema: string, payload: Buffer) =>
  parseSchema({ type, schema, dependencies: [] }).decode(payload, 0, false, { hasLogicalValues: true })

const varint = (value: number): Array<number> => (value < 128 ? [value] : [(value % 128) + 128, ...varint(value >>> 7)])

const avro = (items: unknown) => (count: number) => {
  const payload = Buffer.concat([Buffer.from(varint(2 * count)), Buffer.alloc(count + 1)])
  return decode("AVRO", JSON.stringify({ type: "array", items }), payload)
}

const protobuf = (items: string) => (count: number) => {
  const schema = `syntax = "proto3"; message M { repeated ${items} items = 1; } message Item { repeated int32 a = 1; }`
  return decode("PROTOBUF", schema, Buffer.alloc(2 * count, Buffer.of(0x0a, 0)))
}

const json = (item: string) => (count: number) => decode("JSON", "{}", Buffer.from(`[${Array(count).fill(item)}]`))

it.each([
  ["Avro numbers", avro("int"), 650_000, 700_000],
  ["Avro timestamps", avro({ type: "long", logicalType: "timestamp-millis" }), 50_000, 100_000],
  ["Avro bytes", avro("bytes"), 50_000, 100_000],
  ["Avro lists", avro({ type: "array", items: "int" }), 50_000, 100_000],
  ["Protobuf messages", protobuf("Item"), 50_000, 100_000],
  ["Protobuf bytes", protobuf("bytes"), 50_000, 100_000],
  ["JSON numbers that a double keeps", json("-21.5"), 650_000, 700_000],
  ["JSON numbers whose spelling is kept", json("1.0"), 50_000, 100_000],
  ["JSON objects", json("{}"), 130_000, 140_000],
  ["JSON readings, of which 1 MiB fits", json('{"id":"sensor-1","at":1700000000,"value":21.5}'), 23_000, 60_000]
])("a small node limits the %s of one payload, and a large node does not", (_, decodeMany, fitting, tooMany) => {
  decodeMany(tooMany)
  useSmallNode()
  decodeMany(fitting)
  expect(() => decodeMany(tooMany)).toThrow("node.memoryBytes")
})

it("punctuation within a JSON string takes no room", () => {
  useSmallNode()
  const text = '"{[,\\'.repeat(400_000)
  expect(decode("JSON", "{}", Buffer.from(JSON.stringify(text)))).toBe(text)
})

import { TimeValue } from "@effectmq/registry/logical/TimeValue"
import { parseVerbatim } from "@effectmq/schemas/json/ExactJson"
import { expect, it } from "vitest"
import { type Environment, Frame } from "../src/core/Frame.js"
import { StoredInput } from "../src/core/Inputs.js"
import { PostgresTable } from "../src/connectors/postgres/core/PostgresTable.js"

const payload = '{"note":"[1]"}'

it.each([
  ["float8", Number.NaN, "NaN"],
  ["text", "NULL", '"NULL"'],
  ["text", null, "NULL"],
  ["text", 'a","\\', '"a\\",\\"\\\\"'],
  ["_text", ["a"], '"{\\"value\\":[\\"a\\"]}"'],
  ["float8", Number.NEGATIVE_INFINITY, "-Infinity"],
  ["timestamptz", 1_700_000_000_000.001, '"2023-11-14T22:13:20.000001Z"'],
  ["timestamptz", -0.5, '"1969-12-31T23:59:59.999500Z"'],
  ["date", "-000043-03-15", '"0044-03-15 BC"'],
  ["int4", parseVerbatim("2.0"), '"2"'],
  ["text", parseVerbatim("2.0"), '"2"'],
  ["bytea", parseVerbatim("2.0"), '"\\\\x32"'],
  ["bpchar", parseVerbatim("2.0"), '"{\\"value\\":2}"'],
  ["citext", parseVerbatim("1e22"), '"{\\"value\\":1e+22}"'],
  ["_text", parseVerbatim("[2.50]"), '"{\\"value\\":[2.5]}"'],
  ["jsonb", parseVerbatim("[2.50]"), '"[2.50]"'],
  ["numeric", parseVerbatim("19.90"), '"19.90"'],
  ["timestamp", new TimeValue("timestamp", -1n, 6), '"1969-12-31T23:59:59.999999000Z"'],
  ["int8", new TimeValue("timestamp", 2n ** 62n, 9), '"4611686018427387904"'],
  ["jsonb", "[1]", '"\\"[1]\\""'],
  ["jsonb", payload, '"{\\"note\\":\\"[1]\\"}"']
])("a column of type %s keeps the value %s", (type, value, expected) => {
  const table = new PostgresTable("t", [{ name: "a", sqlName: "a", sqlType: type, baseType: type, hasDefault: false }], [])
  const frame = new Frame(new StoredInput(Buffer.from(payload), [], {}), {} as Environment)
  expect(table.queryOf([table.rowOf({ a: value }, frame)]).values).toEqual([`{${expected}}`])
})

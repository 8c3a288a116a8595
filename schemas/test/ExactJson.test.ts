import * as fc from "fast-check"
import { expect, it } from "vitest"
import {
  compareExact,
  indentJson,
  parseExact,
  parseVerbatim,
  parseWithBigInts,
  stringifyExact,
  stringifyWithBigInts
} from "../src/json/ExactJson.js"

const tokens = fc.stringMatching(/^-?(0|[1-9]\d{0,25})(\.\d{1,25})?([eE][+-]?\d{1,3})?$/, { size: "medium" })

it("writes every number with the value that it was read with, wherever it stands", () =>
  fc.assert(
    fc.property(fc.array(tokens), (numbers) => {
      const text = `{"1795292668348461057":"\\" 1795292668348461057","__proto__":{"list":[${numbers}]}}`
      const [, list] =
        /^\{"1795292668348461057":"\\" 1795292668348461057","__proto__":\{"list":\[(.*)\]\}\}$/.exec(
          stringifyExact(parseExact(text))
        ) ?? []
      const written = list === "" ? [] : list.split(",")
      expect(written.map((one, at) => Math.abs(compareExact(one, numbers[at])))).toEqual(numbers.map(() => 0))
    }),
    { numRuns: 1000 }
  ))

it("writes every number as it was spelled, if it was read verbatim", async () => {
  const short = fc.stringMatching(/^-?(0|[1-9]\d{0,3})(\.[01]{1,9})?([eE][+-]?\d{1,2})?$/)
  await fc.assert(
    fc.property(fc.array(fc.oneof(short, tokens), { minLength: 1, maxLength: 3 }), (numbers) => {
      for (const text of [numbers[0], `{"a":"1.0 ","b":[${numbers}]}`]) expect(stringifyExact(parseVerbatim(text))).toBe(text)
    }),
    { numRuns: 1000 }
  )
})

it.each([
  ["9007199254740991", 9007199254740991],
  ["-9007199254740993", -9007199254740993n],
  ["[-1e15,-1000000000000001,0.30000000000000004]", [-1e15, -1000000000000001, 0.30000000000000004]]
])("reads %s", (text, value) => expect(parseExact(text)).toEqual(value))

it.each(["01795292668348461057", "[1795292668348461057.]", "{1795292668348461057:1}", '["1795292668348461057]'])(
  "refuses %s",
  (text) => expect(() => parseExact(text)).toThrow(SyntaxError)
)

it("keeps only integers exact for AMQP", () =>
  expect(stringifyWithBigInts(parseWithBigInts("[1795292668348461057,0.10000000000000001]"))).toBe("[1795292668348461057,0.1]"))

it("indents as JSON.stringify does", () =>
  fc.assert(fc.property(fc.jsonValue(), (value) => indentJson(JSON.stringify(value)) === JSON.stringify(value, undefined, 2))))

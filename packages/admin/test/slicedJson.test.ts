import { parseWithBigInts, stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import { expect, it } from "vitest"
import { type Fragment, handOver, type LazyFragment } from "../src/http/Portion.js"
import { encodeList, encodeObject, parseInSlices, parseList, stringifyInSlices } from "../src/http/slicedJson.js"

const limits = { valuesMax: 1_000_000, depthMax: 10 }
const queues = Array.from({ length: 20_000 }, (_, at) => ({ name: `q${at} "],[{`, arguments: { list: [at, 2n ** 62n] } }))
const file = { version: "4", queues, labels: { names: ["a"] }, bindings: queues.slice(0, 5000), users: [] }
const text = stringifyWithBigInts(file)

it("parses a large file in short slices, to the same value", async () => {
  let longest = 0
  const parse = (part: string) => {
    longest = Math.max(longest, part.length)
    return parseWithBigInts(part)
  }
  expect(stringifyWithBigInts(await Effect.runPromise(parseInSlices(text, limits, parse)))).toBe(text)
  expect(longest).toBeLessThan(text.length / 10)
})

it("writes it in slices, to the same text", async () => {
  expect(await Effect.runPromise(stringifyInSlices({ ...file, absent: undefined }))).toBe(text)
})

const long = `"${"x".repeat(200_000)}"`

it.each([
  `{"a":[${long},]}`,
  `{"a":[${long},,1]}`,
  `{"a":[${long},1}}`,
  `{"a":{${long},1]}`,
  `{"a":[${long},1]`,
  `{[${long},1]:1}`,
  `{"a":[${long},1][${long},1]}`
])("refuses text that is not JSON (%#)", async (wrong) => {
  expect(await Effect.runPromise(Effect.result(parseInSlices(wrong, limits, JSON.parse)))).toEqual(
    Result.fail("is not valid JSON")
  )
})

const runAll = async <A>(stream: Stream.Stream<A, unknown>) => [...(await Effect.runPromise(Stream.runCollect(stream)))]
const textOf = async (stream: Stream.Stream<LazyFragment, unknown>) =>
  (await runAll(Stream.map(stream, (take) => take()))).join("")
const parsed = (...fragments: Array<Fragment>) => parseList(Stream.fromIterable(fragments.map(handOver)))

it("writes long answers as plain JSON, which a view reads in parts that are cut anywhere", async () => {
  for (const items of [[], ["one\n,"], queues.slice(0, 500), [...queues.slice(0, 1200), "é\n,b"]]) {
    const written = await textOf(encodeList<unknown, never>(items, (item) => item))
    const bytes = Buffer.from(written)
    expect(parseWithBigInts(written)).toEqual(items)
    for (const cut of [1, bytes.indexOf("\n"), bytes.indexOf("\n") + 1, bytes.length - 7]) {
      expect(await runAll(parsed(bytes.subarray(0, cut), bytes.subarray(cut)))).toEqual(items)
      expect(await runAll(parsed(written.slice(0, cut), written.slice(cut)))).toEqual(items)
    }
  }
  expect(stringifyWithBigInts(parseWithBigInts(await textOf(encodeObject({ absent: undefined, ...file }))))).toBe(text)
})

it("writes the long lists inside a short list in slices", async () => {
  const group = { members: [{ id: 1, queues }, {}, { id: 2, queues: queues.slice(0, 10) }], state: "stable" }
  const whole = stringifyWithBigInts(group)
  const fragments = await runAll(Stream.map(encodeObject(group), (take) => String(take())))
  expect(stringifyWithBigInts(parseWithBigInts(fragments.join("")))).toBe(whole)
  expect(Math.max(...fragments.map(({ length }) => length))).toBeLessThan(whole.length / 5)
})

it.each([0, 1, 2000, 2001, 5200])("writes a stream of %i items as it writes their array", async (count) => {
  const items = Array.from({ length: count }, (_, at) => at)
  const [ofArray, ofStream] = [encodeObject({ items }), encodeObject({ items: Stream.fromIterable(items) })]
  expect(await textOf(ofStream)).toBe(await textOf(ofArray))
})

it("parses only the line of the item that is taken", async () => {
  const items = parsed(Buffer.from("[1,2\n,not JSON\n,3]"))
  expect(await runAll(Stream.take(items, 2))).toEqual([1, 2])
})

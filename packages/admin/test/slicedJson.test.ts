import { parseWithBigInts, stringifyWithBigInts } from "@effectmq/schemas/ExactJson"
import * as Effect from "effect/Effect"
import * as Either from "effect/Either"
import { expect, it } from "vitest"
import { finishAtOnce } from "@effectmq/schemas/Ticks"
import { encodeInSlices, listInSlices, parseAnswer, parseInSlices, stringifyInSlices } from "../src/internal/slicedJson.js"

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
  expect(await Effect.runPromise(Effect.either(parseInSlices(wrong, limits, JSON.parse)))).toEqual(
    Either.left("is not valid JSON")
  )
})

it("writes long answers as plain JSON, which a view reads in parts", async () => {
  for (const items of [[], ["one\n,"], queues.slice(0, 500), [...queues.slice(0, 1200), "a\n,b"]]) {
    const bytes = await Effect.runPromise(listInSlices<unknown>(items, (item) => item))
    expect([parseWithBigInts(bytes.toString()), finishAtOnce(parseAnswer(bytes))]).toEqual([items, items])
  }
  const bytes = await Effect.runPromise(encodeInSlices({ absent: undefined, ...file }))
  expect(stringifyWithBigInts(finishAtOnce(parseAnswer(bytes)))).toBe(text)
})

it("lets its caller pause after each item of a long answer", async () => {
  const bytes = await Effect.runPromise(listInSlices(queues.slice(0, 1200), (item) => item))
  expect([...parseAnswer(bytes)]).toHaveLength(1200)
})

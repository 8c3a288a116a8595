import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import { payloadBytesMax } from "@effectmq/messaging/limits/payloadBytesMax"
import { expect, it } from "vitest"
import { deadLetterParts, joinParts, lacksParts } from "../src/jobs/deadLetterParts.js"

const letterOf = (bytes: number) => ({
  payload: Buffer.alloc(bytes, "abc"),
  headers: [],
  isDurable: true,
  sourceId: sourceIdOf(1)
})

it("leaves a dead letter that fits into a record as it is", () => {
  const letter = letterOf(payloadBytesMax)
  const parts = deadLetterParts(letter)
  expect([parts.length, parts[0] === letter]).toEqual([1, true])
})

it("numbers the parts of a larger one, and gives each a source id of its own", () => {
  const letter = letterOf(2 * payloadBytesMax + 1)
  const parts = deadLetterParts(letter)
  expect(parts.map(({ headers }) => headers[0].value)).toEqual(["1/3", "2/3", "3/3"])
  expect(Buffer.concat(parts.flatMap(({ payload }) => payload ?? [])).equals(letter.payload)).toBe(true)
  expect(new Set(parts.map(({ sourceId }) => sourceId)).size).toBe(3)
})

it("joins the parts in any order, and leaves those of an incomplete dead letter as they are", () => {
  const letter = letterOf(payloadBytesMax + 1)
  const [first, second] = deadLetterParts(letter)
  const records = [second, first, first].map(({ headers, payload }, offset) => ({
    ...{ partition: 0, offset, timestampMs: 0, key: undefined, value: payload },
    headers: headers.map(({ name, value = "" }) => ({ name, value: Buffer.from(value) }))
  }))
  const [joined, left] = joinParts(records)
  expect([joined.whole.value?.equals(letter.payload), joined.whole.headers, left.whole === records[2]]).toEqual([true, [], true])
  expect([lacksParts(records.slice(0, 2)), lacksParts(records)]).toEqual([false, true])
})

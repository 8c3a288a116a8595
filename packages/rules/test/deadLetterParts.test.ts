import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import { payloadBytesMax } from "@effectmq/messaging/limits/payloadBytesMax"
import { expect, it } from "vitest"
import { deadLetterParts } from "../src/jobs/deadLetterParts.js"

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

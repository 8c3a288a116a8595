import { expect, it } from "vitest"
import {
  decodeEvidence,
  type Evidence,
  encodeEvidence,
  extendEvidence,
  isInTimeOf,
  noEvidence
} from "../src/positions/core/Evidence.js"

const recordAt = (offset: number) => ({ offset, timestampMs: (offset * 7919) % 1000, key: undefined, value: Buffer.of(offset) })

it.each([1, 37, 5000])("the ladder stays short, and its gaps small, with batches of %i", (size) => {
  let evidence = noEvidence
  const records = Array.from({ length: 10_000 }, (_, offset) => recordAt(offset))
  for (let from = 0; from < records.length; from += size) {
    evidence = extendEvidence(evidence, records.slice(from, from + size), Math.min(from + size, records.length), [])
  }
  const { marks, until } = evidence
  expect([marks[0].offset, marks.at(-1)?.offset, until]).toEqual([0, 9999, 10_000])
  expect(marks.length).toBeLessThan(75)
  expect(marks.slice(1).filter(({ offset }, at) => 4 * (offset - marks[at].offset - 1) >= until - offset)).toEqual([])
  expect(records.filter((one) => !isInTimeOf(marks.find(({ offset }) => offset >= one.offset) ?? marks[0], one))).toEqual([])
  expect(decodeEvidence(encodeEvidence(evidence))).toEqual(evidence)
})

it("the stored text is frozen", () => {
  const evidence: Evidence = {
    until: 72,
    openings: [{ id: 2 ** 47, offset: 36 }],
    marks: [
      { offset: 36, checksum: 35, earliestMs: 10, latestMs: 10 },
      { offset: 71, checksum: 1, earliestMs: -1, latestMs: 11 }
    ]
  }
  expect(encodeEvidence(evidence)).toBe(`1;20;${(2 ** 47).toString(36)}:10;10:z:a:0,z:1:-b:c`)
})

it("any timestamp can be stored", () => {
  const records = [2 ** 63, -(2 ** 63), 1].map((timestampMs, offset) => ({ ...recordAt(offset), timestampMs }))
  const evidence = extendEvidence(noEvidence, records, 3, [])
  expect(decodeEvidence(encodeEvidence(evidence))).toEqual(evidence)
})

it.each(["", "2;1;;", "1;1;;1:2:3", "1;-1;;", `1;1;;${"1:1:1:1,".repeat(5000)}1:1:1:1`])(
  "other text is no evidence: %#",
  (text) => expect(decodeEvidence(text)).toBeUndefined()
)

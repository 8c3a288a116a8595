/**
 * Stored formats: the bytes of schemas/golden are those of every build that ever wrote them.
 */
import { readFileSync } from "node:fs"
import { describe, expect, it } from "vitest"
import { pageOffsets, SettledOffsets, type SettledPage } from "../src/core/SettledOffsets.js"
import { decodeHead, decodePage, encodeHead, encodePage } from "../src/storage/SettledRecords.js"

const golden = (name: string): Buffer => readFileSync(new URL(`../../../schemas/golden/amqp-${name}.bin`, import.meta.url))

const head = { lowest: 1000, givenOut: 1200, countedTo: 70_000, bytes: 5_000_000, failures: [[1003, 2]] as const }

const pageOf = (settled: ReadonlyArray<number>): SettledPage => {
  const offsets = new SettledOffsets()
  for (const offset of settled) offsets.settle(offset)
  let found: SettledPage | undefined
  offsets.takeChanged((_, page) => {
    found = page
  })
  return found as SettledPage
}

describe("what queues store", () => {
  it("is what was settled, by lane and page", () => {
    expect(encodeHead(head)).toEqual(golden("settled-head-1"))
    expect(decodeHead(golden("settled-head-1"))).toEqual(head)
    const passing = { ...head, passing: [1100, 65_000] } as const
    expect(encodeHead(passing)).toEqual(golden("settled-head-2"))
    expect(decodeHead(golden("settled-head-2"))).toEqual(passing)
    const page = pageOf([3, 4, 5, 900])
    expect(encodePage(page)).toEqual(golden("settled-page-1"))
    expect(decodePage(golden("settled-page-1"))).toEqual(page)
    expect(decodePage(encodePage(page, 5)).count).toBe(2)
    const all = pageOf(Array.from({ length: pageOffsets }, (_, index) => pageOffsets + index))
    const behindOne = new SettledOffsets()
    for (let offset = 1; offset < pageOffsets * 4; offset++) if (offset !== pageOffsets * 2) behindOne.settle(offset)
    expect(behindOne.wholeRuns()).toEqual([
      [pageOffsets, pageOffsets * 2],
      [pageOffsets * 3, pageOffsets * 4]
    ])
    expect(decodePage(encodePage(all))).toEqual({ bits: undefined, count: pageOffsets })
  })
})

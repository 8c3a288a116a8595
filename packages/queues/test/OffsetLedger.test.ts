import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { describe, expect, it } from "vitest"
import { OffsetLedger, pageOffsets } from "../src/core/OffsetLedger.js"
import { SettledOffsets, type SettledPage } from "../src/core/SettledOffsets.js"

const seeds = [1, 2, 3, 4, 5, 6]
/** Beyond 32 bits, and just before the end of a page. */
const base = 2 ** 33 - 5

describe("a ledger", () => {
  it.each(seeds)("of a group has what is held and not settled, however far apart (seed %i)", (seed) => {
    const random = new SeededRandom(seed)
    const ledger = new OffsetLedger()
    const model = new Set<number>()
    for (let step = 0, last = base; step < 300; step++) {
      if (random.chance(0.52)) {
        last += random.chance(0.2) ? random.int(-pageOffsets, 4 * pageOffsets) : 1
        ledger.hold(last)
        model.add(last)
      } else if (model.size > 0) {
        const offset = random.pick([...model])
        ledger.settle(offset)
        model.delete(offset)
        expect(ledger.isOutstanding(offset)).toBe(false)
      }
      const held = [...model].sort((left, right) => left - right)
      expect([ledger.lowest, ...ledger.outstanding()]).toEqual([held[0] ?? ledger.end, ...held])
    }
  })

  it.each(seeds)("of a queue comes back from its pages as it was, and leaves none behind (seed %i)", (seed) => {
    const random = new SeededRandom(seed)
    const model = new Uint8Array(4 * pageOffsets)
    const pages = new Map<number, SettledPage>()
    let ledger = new SettledOffsets(base)
    const write = () =>
      ledger.takeChanged((number, page) => (page === undefined ? pages.delete(number) : pages.set(number, page)))
    for (let step = 1; step <= 100; step++) {
      const from = random.chance(0.3) ? ledger.lowest - base : random.int(0, model.length - 1)
      const to = Math.min(model.length - 1, from + (random.chance(0.15) ? random.int(0, 2 * pageOffsets) : 1))
      if (random.chance(0.08)) {
        ledger.rollBack(base + from)
        model.fill(0, from)
      } else {
        ledger.settle(base + from, base + to)
        model.fill(1, from, to)
      }
      expect(ledger.lowest).toBe(base + model.indexOf(0))
      if (step % 2 === 0) write()
      if (step % 10 !== 0) continue
      ledger = new SettledOffsets(ledger.lowest)
      for (const [number, page] of pages) ledger.restorePage(number, page)
      expect(model.findIndex((bit, index) => ledger.isSettled(base + index) !== (bit === 1))).toBe(-1)
      expect(ledger.lowest - base + ledger.aboveCount).toBe(model.reduce((sum, bit) => sum + bit))
    }
    ledger.settle(base, base + model.length)
    write()
    expect(pages.size).toBe(0)
  })

  it("names what is settled between the records that stay", () => {
    const ledger = new OffsetLedger()
    ledger.settle(2, 10)
    ledger.settle(11, 3 * pageOffsets + 1)
    expect(ledger.settledRuns()).toEqual([
      [2, 10],
      [11, 3 * pageOffsets + 1]
    ])
    expect(ledger.wholeRuns()).toEqual([[pageOffsets, 3 * pageOffsets]])
  })
})

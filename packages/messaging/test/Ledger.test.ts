/** Programs written against 0.4 keep working. */
import { expect, it } from "vitest"
import { Ledger } from "../src/legacy/Ledger.js"
import { SettledOffsets } from "@effectmq/queues/core/SettledOffsets"

it("a Ledger keeps entries, held or given back", () => {
  const ledger = new Ledger<{ offset: number }>()
  expect(ledger.lowest).toBe(Number.POSITIVE_INFINITY)
  for (const offset of [3, 5]) ledger.hold(offset, { offset })
  ledger.giveBack({ offset: 3 })
  expect([ledger.lowest, ledger.isHeld(3), ledger.held(5)]).toEqual([3, false, { offset: 5 }])
})

it("SettledOffsets has add, addRange, has and moveTo", () => {
  const settled = new SettledOffsets()
  settled.add(2)
  settled.addRange(3, 5)
  expect([1, 2, 4, 5].map((offset) => settled.has(offset))).toEqual([false, true, true, false])
  settled.moveTo(2)
  expect(settled.lowest).toBe(5)
})

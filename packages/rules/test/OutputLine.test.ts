import { Budget, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import { afterEach, expect, it } from "vitest"
import { OutputLine } from "../src/memory/OutputLine.js"

const budget = new Budget()

const mebibyte = 2 ** 20

afterEach(() =>
  budget.update({
    limitBytes: Number.POSITIVE_INFINITY,
    workingBytes: Number.POSITIVE_INFINITY,
    stage: memoryStage.normal
  })
)

it("a large budget slows a rule at half of the share of all rules", () => {
  budget.update({ limitBytes: 4096 * mebibyte, workingBytes: 3200 * mebibyte })
  const room = new OutputLine(budget, () => 1600 * mebibyte)
  room.tryTake(200 * mebibyte)
  expect(room.isCongested).toBe(false)
  room.tryTake(100 * mebibyte)
  expect(room.isCongested).toBe(true)
  room.release(300 * mebibyte)
})

it("rules are congested once they together fill their share of the memory budget, and still accept outputs", () => {
  budget.update({ limitBytes: 256 * mebibyte, workingBytes: 80 * mebibyte })
  const [first, second, light] = Array.from({ length: 3 }, () => new OutputLine(budget, () => 64 * mebibyte))
  first.tryTake(4 * mebibyte)
  light.tryTake(10_000)
  expect(first.isCongested).toBe(false)
  second.tryTake(20 * mebibyte)
  expect([first.isCongested, second.isCongested, light.isCongested]).toEqual([true, true, false])
  expect(second.tryTake(mebibyte)).toBe(true)
  second.release(21 * mebibyte)
  expect(first.isCongested).toBe(false)
})

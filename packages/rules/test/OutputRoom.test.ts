import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { expect, it, onTestFinished } from "vitest"
import { OutputRoom } from "../src/internal/OutputRoom.js"

const mebibyte = 2 ** 20

it("rules are congested once they together fill their share of the memory budget, and still accept outputs", () => {
  processMemory.workingBytes = 80 * mebibyte
  onTestFinished(() => void (processMemory.workingBytes = Number.POSITIVE_INFINITY))
  const [first, second, light] = Array.from({ length: 3 }, () => new OutputRoom(() => 64 * mebibyte))
  first.tryTake(4 * mebibyte)
  light.tryTake(10_000)
  expect(first.isCongested).toBe(false)
  second.tryTake(20 * mebibyte)
  expect([first.isCongested, second.isCongested, light.isCongested]).toEqual([true, true, false])
  expect(second.tryTake(mebibyte)).toBe(true)
  second.giveBack(21 * mebibyte)
  expect(first.isCongested).toBe(false)
})

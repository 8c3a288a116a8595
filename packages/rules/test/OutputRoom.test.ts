import { memoryStage, processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { afterEach, expect, it } from "vitest"
import { OutputRoom } from "../src/memory/OutputRoom.js"

const mebibyte = 2 ** 20

afterEach(
  () =>
    void Object.assign(processMemory, {
      limitBytes: Number.POSITIVE_INFINITY,
      workingBytes: Number.POSITIVE_INFINITY,
      stage: memoryStage.normal
    })
)

it("an ample budget slows a rule before a quarter of its own limit only while memory is short", () => {
  Object.assign(processMemory, { limitBytes: 4096 * mebibyte, workingBytes: 3200 * mebibyte })
  const room = new OutputRoom(() => 1600 * mebibyte)
  room.tryTake(300 * mebibyte)
  expect(room.isCongested).toBe(false)
  processMemory.stage = memoryStage.reclaiming
  expect(room.isCongested).toBe(true)
  room.giveBack(300 * mebibyte)
})

it("rules are congested once they together fill their share of the memory budget, and still accept outputs", () => {
  Object.assign(processMemory, { limitBytes: 256 * mebibyte, workingBytes: 80 * mebibyte })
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

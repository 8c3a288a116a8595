/** Which nodes the leader has heard of. */
import { expect, it } from "vitest"
import { NodeLiveness } from "../src/liveness/NodeLiveness.js"

it("counts a node that was taken back as heard, so that it is not fenced again before its first sign of life", () => {
  const nodeLiveness = new NodeLiveness()
  nodeLiveness.begin(1, 0)
  nodeLiveness.heard(2, 100)
  nodeLiveness.stands(2, false, 1_000)
  expect(nodeLiveness.silentMs(2, 1_000)).toBe(900)
  nodeLiveness.stands(2, true, 2_000)
  expect(nodeLiveness.silentMs(2, 2_000)).toBe(1_900)
  nodeLiveness.stands(2, false, 3_000)
  expect(nodeLiveness.silentMs(2, 3_000)).toBe(0)
  nodeLiveness.stands(2, false, 3_500)
  expect(nodeLiveness.silentMs(2, 3_500)).toBe(500)
})

it("counts a node that registers long after the leader began as heard", () => {
  const nodeLiveness = new NodeLiveness()
  nodeLiveness.begin(1, 0)
  nodeLiveness.stands(3, false, 60_000)
  expect(nodeLiveness.silentMs(3, 60_000)).toBe(0)
  nodeLiveness.stands(3, false, 61_000)
  expect(nodeLiveness.silentMs(3, 61_000)).toBe(1_000)
  nodeLiveness.stands(4, true, 61_000)
  expect(nodeLiveness.isThere(4, 61_000, 2_000)).toBe(false)
})

it("knows a time that more than half of the clocks have passed, whatever the others say", () => {
  const nodeLiveness = new NodeLiveness()
  nodeLiveness.begin(1, 0)
  const three = [1, 2, 3]
  expect(nodeLiveness.passedMs(three, 0)).toBeUndefined()
  nodeLiveness.clockSays(1, 90_000, 0)
  expect(nodeLiveness.passedMs([1], 10)).toBe(90_010)
  expect(nodeLiveness.passedMs(three, 10)).toBeUndefined()
  nodeLiveness.clockSays(2, 1_000, 100)
  // The one that is far ahead may be either of them.
  expect(nodeLiveness.passedMs(three, 100)).toBe(1_000)
  nodeLiveness.clockSays(3, 1_300, 200)
  expect(nodeLiveness.passedMs(three, 300)).toBe(1_400)
  expect(nodeLiveness.passedMs([1, 2], 300)).toBe(1_200)
  expect(nodeLiveness.passedMs([1, 2, 3, 4, 5], 300)).toBe(1_200)
  expect(nodeLiveness.passedMs([1, 2, 3, 4, 5, 6], 300)).toBeUndefined()
  // One that was ahead and is set right.
  nodeLiveness.clockSays(1, 1_500, 400)
  expect(nodeLiveness.passedMs([1, 2], 400)).toBe(1_300)
  nodeLiveness.begin(2, 1_000)
  expect(nodeLiveness.passedMs([1], 1_000)).toBeUndefined()
})

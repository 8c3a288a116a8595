import { expect, it, vi } from "vitest"
import { ReasonCode } from "../src/codec/ReasonCode.js"
import { StalledPublishers } from "../src/cluster/StalledPublishers.js"

const publisherOwed = (oldestOwed: number | undefined) => ({ answers: { oldestOwed }, end: vi.fn() })

it("a node that stays cut off disconnects only publishers whose oldest message is not answered", () => {
  const [stuck, served, idle] = [publisherOwed(0), publisherOwed(0), publisherOwed(undefined)]
  const stalled = new StalledPublishers()
  const look = (isCutOff: boolean, index: number) => {
    served.answers.oldestOwed = index
    stalled.look(isCutOff ? [stuck, served, idle] : [])
  }
  ;[true, true, false, true, true].forEach(look)
  expect(stuck.end).not.toHaveBeenCalled()
  look(true, 5)
  expect([stuck, served, idle].map(({ end }) => end.mock.calls[0]?.[0])).toEqual([
    ReasonCode.serverUnavailable,
    undefined,
    undefined
  ])
})

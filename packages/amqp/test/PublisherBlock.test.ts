import * as HeapWatch from "@effectmq/metrics/process/HeapWatch"
import { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import { expect, it } from "vitest"
import { PublisherBlock } from "../src/server/PublisherBlock.js"

const node = () => {
  const disk = { roomBytes: 2 ** 30 }
  const pressure = new WritePressure()
  const group = pressure.branch()
  group.addRoom(() => disk.roomBytes)
  const block = new PublisherBlock({ active: () => [] }, pressure)
  pressure.onWritten = block.update
  return { block, disk, group, link: group.branch() }
}

it("the write that reaches the reserve blocks publishers, and few bytes are under way before it", () => {
  const { block, disk, group } = node()
  group.add(2 ** 21)
  expect(group.isHigh).toBe(false)
  disk.roomBytes = 2 ** 22
  group.remove(1000)
  expect([group.isHigh, block.reason]).toEqual([true, undefined])
  disk.roomBytes = 0
  group.remove(1000)
  expect(block.reason).toBe("low on disk")
})

it("the reserve of another node blocks publishers too, and two nodes do not keep each other blocked", () => {
  const [full, other] = [node(), node()]
  const exchange = () => {
    for (const [from, to] of [[full, other] as const, [other, full] as const]) {
      from.block.update()
      to.link.alarm = from.block.reasonForNodes
    }
    full.block.update()
    return [full.block.reason, other.block.reason]
  }
  full.disk.roomBytes = 0
  expect(exchange()).toEqual(["low on disk", "low on disk"])
  full.disk.roomBytes = 2 ** 20
  expect(exchange()).toEqual([undefined, undefined])
})

it("a nearly full heap blocks publishers in a composition without alarms", () => {
  const heap = HeapWatch.make()
  const block = new PublisherBlock({ active: () => [] }, new WritePressure(), heap)
  const reasonAt = (percent: number) => {
    heap.collected({ liveBytes: percent, limitBytes: 100 })
    block.update()
    return block.reason
  }
  expect([79, 85, 69].map(reasonAt)).toEqual([undefined, "low on memory", undefined])
})

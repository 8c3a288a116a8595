import { Budget, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Scope from "effect/Scope"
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

it("a lack of memory for which one tenant is to blame does not block the tenants that hold little", () => {
  const budget = new Budget({ workingBytes: 6400, stage: memoryStage.refusing })
  const bytesByTenant = { loud: 3000, quiet: 10 }
  budget.tenants.areSeveral = () => true
  const counted = budget.tenants.count((add) => {
    for (const [tenant, bytes] of Object.entries(bytesByTenant)) add(tenant, bytes)
  })
  Effect.runSync(Scope.provide(counted, Scope.makeUnsafe()))
  const names = ["memory-high"]
  const alarms = { active: () => names.map((name) => ({ name, message: "", raisedAtMs: 0, clearedAtMs: undefined })) }
  const block = new PublisherBlock(alarms, new WritePressure(), undefined, budget)
  const link = new WritePressure()
  block.onChange(() => Object.assign(link, { alarm: block.reasonForNodes, alarmTenants: block.tenants }))
  const blocked = () => {
    budget.tenants.survey(true)
    block.alarmsChanged()
    const here = Object.keys(bytesByTenant).filter((tenant) => block.reasonFor(tenant) !== undefined)
    expect(Object.keys(bytesByTenant).filter((tenant) => link.alarmFor(tenant) !== undefined)).toEqual(here)
    return here
  }
  expect(blocked()).toEqual(["loud"])
  expect(block.reasonFor(undefined)).toBe("low on memory")
  bytesByTenant.quiet = 100
  expect(blocked()).toEqual(["loud", "quiet"])
  bytesByTenant.quiet = 10
  budget.update({ isExhausted: true })
  expect(blocked()).toEqual(["loud", "quiet"])
  budget.update({ isExhausted: false })
  expect(blocked()).toEqual(["loud"])
  names.push("storage-takes-no-writes")
  expect(blocked()).toEqual(["loud", "quiet"])
})

import { registerCache } from "@effectmq/runtime/caches/ProcessCaches"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { MemoryConsumer } from "@effectmq/runtime/memory/ClientRelief"
import { Budget, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import { expect, it, onTestFinished, vi } from "vitest"
import { budgetBytesOf } from "../src/memory/memoryBudget.js"
import { failoverShare } from "../src/memory/MemoryMeters.js"
import { MemoryWatch } from "../src/memory/MemoryWatch.js"

const budget = new Budget()

const mebibyte = 1024 * 1024

/** Makes the watch measure at once. */
const check = () => noteAllocated(1000 * mebibyte)

/** A process of 1,000 MiB, whose mark is at 800 MiB. All figures are in MiB. */
const watched = ({ canTrim = false, collectionMs = 0 } = {}) => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] })
  const held = { state: 100, garbage: 0, cache: 0, unreturned: 0, native: 0, sockets: 0, collections: 0, movable: 0 }
  const backlogs = new Map<string, number>()
  const inputs = new Map<string, { readonly mebibytes: number; readonly position: number }>()
  const told: Array<number | string> = []
  const cache = { bytes: 0, clear: () => void Object.assign(held, { cache: 0 }) }
  registerCache(cache)
  const consumers = ["small", "large", "busy"].map(
    (name): MemoryConsumer => ({
      heldBytes: () => (backlogs.get(name) ?? 0) * mebibyte,
      pausedInput: () => {
        const input = inputs.get(name)
        return input && { bytes: input.mebibytes * mebibyte, position: input.position }
      },
      describe: () => name,
      shed: () => void [backlogs.delete(name), inputs.delete(name)]
    })
  )
  budget.clients.consumers.add(consumers)
  const measure = () => {
    const clients = [...backlogs.values(), ...Array.from(inputs.values(), ({ mebibytes }) => mebibytes)]
    const used = clients.reduce((sum, one) => sum + one, held.state + held.garbage + held.cache)
    return { usedBytes: used * mebibyte, residentBytes: (used + held.unreturned + held.native) * mebibyte }
  }
  const collect = () => {
    Object.assign(held, { garbage: 0, collections: held.collections + 1 })
    vi.setSystemTime(Date.now() + collectionMs)
  }
  const trim = () => {
    if (canTrim) held.unreturned = 0
    return canTrim
  }
  const watch = new MemoryWatch(
    budget,
    1000 * mebibyte,
    80,
    {
      measure,
      collect,
      trim,
      socketBytes: () => held.sockets * mebibyte,
      nowMs: Date.now,
      movableBytes: () => held.movable * mebibyte
    },
    {
      failoverRoomUsedUp: () => {},
      stageChanged: (stage) => told.push(stage),
      shedding: (all) => told.push(...all.map(({ consumer }) => consumer.describe()))
    }
  )
  onTestFinished(() => {
    watch.end()
    cache.clear()
    budget.clients.consumers.delete(consumers)
    vi.useRealTimers()
  })
  return { backlogs, held, inputs, told }
}

it("does nothing while memory is ample, and only collects garbage that fills it", () => {
  const { held, told } = watched()
  held.state = 500
  vi.advanceTimersByTime(60_000)
  expect(held.collections).toBe(0)
  held.garbage = 350
  noteAllocated(350 * mebibyte)
  expect(held.garbage).toBe(0)
  vi.advanceTimersByTime(60_000)
  expect([told, budget.intake.freeBytes]).toEqual([[], Number.POSITIVE_INFINITY])
})

it("slows nobody if emptying the caches is enough", () => {
  const { held, told } = watched()
  held.cache = 720
  vi.advanceTimersByTime(5000)
  expect(told).toEqual([memoryStage.reclaiming, memoryStage.normal])
})

it("sheds the largest stalled consumer, and spares one that is catching up", () => {
  const { backlogs, told } = watched()
  backlogs.set("small", 50).set("large", 280).set("busy", 400)
  for (let step = 1; step <= 100; step++) {
    backlogs.set("busy", 400 - step / 10)
    vi.advanceTimersByTime(100)
  }
  expect(told).toEqual([memoryStage.reclaiming, memoryStage.slowing, memoryStage.shedding, "large", memoryStage.normal])
})

it("refuses state last, sheds nobody for it, and recovers although the allocator keeps the memory", () => {
  const { backlogs, held, told } = watched()
  backlogs.set("small", 1)
  held.state = 820
  vi.advanceTimersByTime(10_000)
  expect(told).toEqual([1, 2, 3, 4])
  expect([budget.refusesState("default"), budget.measured.isExhausted]).toEqual([true, false])
  expect(budget.intake.freeBytes).toBeLessThan(3 * mebibyte)
  held.state = 890
  vi.advanceTimersByTime(3000)
  expect(budget.measured.isExhausted).toBe(true)
  Object.assign(held, { state: 100, unreturned: 860 })
  vi.advanceTimersByTime(3000)
  expect([budget.measured.stage, budget.measured.isExhausted]).toEqual([memoryStage.normal, false])
})

it("sheds a sender whose paused input keeps memory short, and spares one that is still read in turns", () => {
  const { held, inputs, told } = watched()
  held.state = 600
  inputs.set("large", { mebibytes: 100, position: 0 })
  for (let second = 0; second < 30; second++) {
    inputs.set("busy", { mebibytes: 120, position: Math.floor(second / 5) })
    vi.advanceTimersByTime(1000)
    if (second === 10) expect(told).toEqual([1, 2, 3, 4])
  }
  expect(told).toEqual([1, 2, 3, 4, "large", memoryStage.normal])
})

it.each([
  { state: 850, mebibytes: 20 },
  { state: 800, mebibytes: 1 }
])("keeps a paused sender of $mebibytes MiB while the memory is elsewhere", ({ mebibytes, state }) => {
  const { held, inputs, told } = watched()
  held.state = state
  inputs.set("large", { mebibytes, position: 0 })
  vi.advanceTimersByTime(60_000)
  expect(told).toEqual([1, 2, 3, 4])
})

it("lowers the mark when memory that it cannot see nears the limit", () => {
  const { held } = watched()
  Object.assign(held, { state: 500, unreturned: 450 })
  vi.advanceTimersByTime(10_000)
  expect(budget.refusesState("default")).toBe(true)
})

it("refuses at once if such memory leaves no time for the earlier stages", () => {
  const { held, told } = watched()
  Object.assign(held, { state: 300, unreturned: 660 })
  vi.advanceTimersByTime(2000)
  expect(told).toEqual([memoryStage.refusing])
})

it("stops refusing once such memory has stopped growing, and refuses again if it grows", () => {
  const { held } = watched()
  Object.assign(held, { state: 500, unreturned: 450 })
  vi.advanceTimersByTime(30_000)
  expect(budget.measured.stage).toBe(memoryStage.normal)
  held.unreturned = 475
  vi.advanceTimersByTime(60_000)
  expect(budget.refusesState("default")).toBe(true)
})

it("trims the allocator before its free memory leaves no room for a burst, and slows nobody for it", () => {
  const { held, told } = watched({ canTrim: true })
  Object.assign(held, { state: 300, unreturned: 540 })
  vi.advanceTimersByTime(2000)
  expect([held.unreturned, told, budget.measured.spareBytes / mebibyte]).toEqual([0, [], 600])
})

it("refuses connections while a native library fills the memory, and no longer", () => {
  const { held } = watched({ canTrim: true })
  held.native = 840
  vi.advanceTimersByTime(60_000)
  expect([budget.refusesState("default"), budget.measured.isExhausted]).toEqual([true, true])
  Object.assign(held, { native: 0, unreturned: 840 })
  vi.advanceTimersByTime(3000)
  expect([budget.measured.stage, budget.measured.isExhausted]).toEqual([memoryStage.normal, false])
})

it("collects no more often when native memory keeps the process just below the mark", () => {
  const { held } = watched({ canTrim: true })
  Object.assign(held, { state: 400, native: 398 })
  for (let step = 0; step < 20; step++) {
    held.garbage += 3
    vi.advanceTimersByTime(1000)
  }
  expect(held.collections).toBeLessThanOrEqual(2)
})

it("counts the system's buffers of sockets, and sheds the client that fills them", () => {
  const { backlogs, held, told } = watched()
  backlogs.set("small", 50)
  held.sockets = 660
  vi.advanceTimersByTime(5000)
  expect(told.slice(0, 4)).toEqual([memoryStage.reclaiming, memoryStage.slowing, memoryStage.shedding, "small"])
})

it("does not collect again at once only because sockets have filled meanwhile", () => {
  const { held } = watched({ collectionMs: 100 })
  Object.assign(held, { state: 700, garbage: 300 })
  check()
  held.sockets = 99
  vi.setSystemTime(Date.now() + 50)
  held.garbage = 5
  check()
  expect(held.collections).toBe(1)
  vi.setSystemTime(Date.now() + 400)
  check()
  expect(held.collections).toBe(2)
})

it("keeps half of the working memory free for the state of a failed node", () => {
  const { held } = watched()
  const lacksRoomAt = (movable: number) => {
    held.movable = movable
    vi.advanceTimersByTime(1000)
    return budget.measured.lacksFailoverRoom
  }
  expect([350, 355, 350].map(lacksRoomAt)).toEqual([false, true, false])
})

it("keeps no room for a group that cannot fail over, or that it serves for a failed node", () => {
  const group = (owner: number, ...target: ReadonlyArray<number>) =>
    ({ owner, target, replicas: target, broker: 0 }) as ShardGroup
  expect(failoverShare([group(1, 1, 2, 3), group(2, 2, 3, 1)], 1)).toBe(1)
  expect(failoverShare([group(1, 1, 2, 3), group(1, 2, 3, 1)], 1)).toBe(1 / 2)
  expect(failoverShare([group(1, 1), group(2, 2)], 1)).toBe(0)
  expect(failoverShare([], 1)).toBe(0)
})

it("passes through the stages faster when little room is left", () => {
  const { held, told } = watched()
  held.state = 890
  vi.advanceTimersByTime(2000)
  expect(told).toEqual([1, 2, 3, 4])
})

it("lets a backlog be read only as fast as clients may send", () => {
  const { held } = watched()
  held.state = 820
  vi.advanceTimersByTime(10_000)
  let reads = 0
  const read = (): void => {
    reads++
    budget.intake.take(mebibyte)
    if (reads < 12) budget.intake.run(read)
  }
  budget.intake.run(read)
  expect(reads).toBe(3)
  vi.advanceTimersByTime(100)
  expect(reads).toBe(6)
  vi.advanceTimersByTime(1000)
  expect(reads).toBe(12)
})

it.each([
  ["little garbage", 50, 0],
  ["enough garbage for a collection", 34, 60]
])("if each read makes %s, slowed clients may read in %i of 50 ticks", (_, expected, garbage) => {
  const { held } = watched({ collectionMs: 80 })
  held.state = 820
  vi.advanceTimersByTime(10_000)
  let reads = 0
  const read = (): void => {
    reads++
    held.garbage += garbage
    noteAllocated(garbage * mebibyte)
    if (isReading) budget.intake.whenFree(read)
  }
  let isReading = true
  budget.intake.whenFree(read)
  vi.advanceTimersByTime(5000)
  isReading = false
  expect(reads).toBe(expected)
})

it.each([
  ["background work", 0],
  ["clients", 300]
])("while the collections caused by %s take a third of the time, only background work pauses, but not for good", (_, garbage) => {
  const { held } = watched({ collectionMs: 200 })
  held.state = 700
  const litter = (mebibytes: number): void => {
    held.garbage += mebibytes
    check()
  }
  litter(300)
  expect(budget.background.freeBytes).toBe(Number.POSITIVE_INFINITY)
  vi.advanceTimersByTime(1)
  litter(300)
  const resumed = vi.fn()
  budget.background.run(resumed)
  let pausedTicks = 0
  for (; resumed.mock.calls.length === 0 && pausedTicks < 20; pausedTicks++) {
    expect(budget.intake.freeBytes).toBe(Number.POSITIVE_INFINITY)
    litter(garbage)
    vi.advanceTimersByTime(100)
  }
  expect(pausedTicks).toBeGreaterThan(1)
  expect(pausedTicks).toBeLessThan(6)
  expect(Number.isFinite(budget.background.freeBytes)).toBe(garbage > 0)
})

it.each([
  ["native memory holds it slightly above the mark", { state: 700, native: 155 }, false],
  ["native memory holds it nearly halfway to the ceiling", { state: 700, native: 190 }, false],
  ["native memory holds it far above the mark", { state: 700, native: 200 }, true],
  ["its state holds it slightly above the mark", { state: 805 }, true]
])("a node that has refused for a while stops only if it cannot help it: %s", (_, memory, keepsRefusing) => {
  const { held, told } = watched({ canTrim: true })
  Object.assign(held, memory)
  vi.advanceTimersByTime(60_000)
  expect(told).toEqual(keepsRefusing ? [1, 2, 3, 4] : [1, 2, 3, 4, memoryStage.normal])
  held.state += 30
  vi.advanceTimersByTime(10_000)
  expect(budget.refusesState("default")).toBe(true)
})

it("shares a node's memory between its processes and their supervisor", () => {
  expect([1, 4].map((count) => budgetBytesOf(2048 * mebibyte, count) / mebibyte)).toEqual([2048, 500])
})

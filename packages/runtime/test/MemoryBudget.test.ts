import { Allowance } from "../src/memory/Allowance.js"
import { Budget, noBudget, memoryStage, type MemoryStage } from "../src/memory/MemoryBudget.js"
import { noteAllocated, afterAllocating } from "../src/memory/allocations.js"
import * as Effect from "effect/Effect"
import * as Scope from "effect/Scope"
import { describe, expect, it, vi } from "vitest"
import { controlGroupBytes } from "../src/memory/machineBytes.js"

const mebibyte = 1024 * 1024

describe("allowances", () => {
  it("scale with the budget without a threshold, and shrink with the stage", () => {
    const feedsAt = (workingBytes: number, stage: MemoryStage = memoryStage.normal) =>
      new Budget({ workingBytes, stage }).of.feeds.bytesMax / workingBytes
    expect([2 ** 26, 2 ** 31, 2 ** 36].map((bytes) => feedsAt(bytes))).toEqual([1 / 4, 1 / 4, 1 / 4])
    expect(feedsAt(2 ** 36, memoryStage.shedding)).toBe(1 / 32)
  })

  it("give each connection of a large node only the minimum while clients are slowed", () => {
    expect(new Budget({ workingBytes: 2 ** 34, stage: memoryStage.slowing }).of.connectionOutput.bytesMax).toBe(0)
  })

  it("are all unlimited without a budget", () => {
    expect(Object.entries(noBudget.of).filter(([, { bytesMax }]) => bytesMax !== Number.POSITIVE_INFINITY)).toEqual([])
  })

  it("wake a waiter once, after a release", () => {
    const [allowance, waiter] = [new Allowance(() => 10), vi.fn()]
    expect([allowance.tryTake(10), allowance.tryTake(1), allowance.isFull]).toEqual([true, false, true])
    allowance.whenFree(waiter)
    allowance.release(4)
    allowance.release(6)
    expect([waiter.mock.calls.length, allowance.bytes]).toEqual([1, 0])
  })

  it("stop the largest holder while the others still have room", () => {
    const whole = new Allowance(() => 100)
    const [large, small] = [whole.forHolder(), whole.forHolder()]
    large.take(50)
    small.take(10)
    expect([large.isFull, small.isFull, whole.bytes]).toEqual([true, false, 60])
    large.close()
    large.release(20)
    expect(whole.bytes).toBe(10)
  })

  it("report allocations to each watch once", () => {
    const [early, late] = [vi.fn(), vi.fn()]
    afterAllocating(100, early)
    afterAllocating(300, late)
    const callsAfter = (bytes: number) => {
      noteAllocated(bytes)
      return [early.mock.calls.length, late.mock.calls.length].join()
    }
    expect([99, 1, 199, 500].map(callsAfter)).toEqual(["0,0", "1,0", "1,0", "1,1"])
  })
})

describe("tenants", () => {
  const budgetWith = (mebibytes: Record<string, number>, stage: MemoryStage = memoryStage.normal, areSeveral = true) => {
    const budget = new Budget({ workingBytes: 800 * mebibyte, stage })
    budget.tenants.areSeveral = () => areSeveral
    const counted = budget.tenants.count((add) => {
      for (const [tenant, size] of Object.entries(mebibytes)) add(tenant, size * mebibyte)
    })
    Effect.runSync(Scope.provide(counted, Scope.makeUnsafe()))
    budget.tenants.survey(stage > memoryStage.normal)
    return budget
  }
  const refusedWith = (...given: Parameters<typeof budgetWith>) => {
    const budget = budgetWith(...given)
    return Object.keys(given[0]).filter((tenant) => budget.refusesState(tenant))
  }

  it("that hold the most get little room for consumer groups", () => {
    const budget = budgetWith({ loud: 600, quiet: 1 })
    expect(["loud", "quiet"].map((tenant) => budget.ofTenant("consumerGroups", tenant).bytesMax / mebibyte)).toEqual([12.5, 400])
  })

  it("that hold the most are refused before memory is short", () => {
    expect(refusedWith({ loud: 590, quiet: 1 })).toEqual([])
    expect(refusedWith({ loud: 600, quiet: 1 })).toEqual(["loud"])
    expect(refusedWith({ loud: 600, second: 90, quiet: 1 })).toEqual(["loud", "second"])
  })

  it("that hold little are spared while a heavy tenant is to blame", () => {
    expect(refusedWith({ loud: 200, second: 50, quiet: 1 }, memoryStage.reclaiming)).toEqual(["loud"])
    expect(refusedWith({ loud: 200, second: 50, quiet: 1 }, memoryStage.refusing)).toEqual(["loud", "second"])
    expect(refusedWith({ one: 5, other: 1 }, memoryStage.refusing)).toEqual(["one", "other"])
  })

  it("leave no room if there is only one", () => {
    expect(refusedWith({ only: 700 }, memoryStage.normal, false)).toEqual([])
  })
})

it.each([
  ["a parent in version 2", "0::/task/broker", { "task/memory.max": "512\n", "task/broker/memory.max": "max\n" }, 512],
  ["the lower of two groups", "0::/task/broker", { "task/memory.max": "512\n", "task/broker/memory.high": "256\n" }, 256],
  ["a container's own root", "0::/", { "memory.max": "128\n" }, 128],
  ["a parent in version 1", "4:memory:/ecs/task", { "memory/memory.stat": "rss 1\nhierarchical_memory_limit 512\n" }, 512],
  ["no group", "", {}, Number.POSITIVE_INFINITY]
])("the limit of the control group is found with %s", (_, membership, files: Record<string, string>, bytes) => {
  const read = (path: string) => (path === "/proc/self/cgroup" ? membership : files[path.replace("/sys/fs/cgroup/", "")])
  expect(controlGroupBytes(read)).toBe(bytes)
})

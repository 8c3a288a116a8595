import { Budget, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest"
import { BatchTurn } from "../src/memory/BatchTurn.js"

const budget = new Budget()

const mebibyte = 2 ** 20
const newJob = () => ({ host: { budget } })

beforeEach(() => void vi.useFakeTimers({ toFake: ["performance"] }))
afterEach(() => void vi.useRealTimers())

/** Starts a reader for each partition of a job. Each reads a full batch and keeps it. Returns those that have one so far. */
const stall = async (partitions: number, limitBytes = 256 * mebibyte, { isRead = true, job = newJob() } = {}) => {
  budget.update({ limitBytes, workingBytes: limitBytes - 176 * mebibyte })
  const holding: Array<BatchTurn> = []
  const rooms = Array.from({ length: partitions }, () => new BatchTurn(job, { bytesMax: mebibyte }))
  const read = (room: BatchTurn) => {
    if (isRead) room.hold(room.bytesMax, room.bytesMax)
    holding.push(room)
  }
  const readers = rooms.map((room) => Effect.runFork(Effect.map(room.enter(), () => read(room))))
  onTestFinished(async () => {
    await Effect.runPromise(Fiber.interruptAll(readers))
    for (const room of rooms) room.leave()
    budget.update({
      limitBytes: Number.POSITIVE_INFINITY,
      workingBytes: Number.POSITIVE_INFINITY,
      spareBytes: Number.POSITIVE_INFINITY,
      stage: memoryStage.normal
    })
  })
  await new Promise((resolve) => setImmediate(resolve))
  return holding
}

it("with enough memory, every partition has a whole batch", async () => {
  expect((await stall(100, 16_384 * mebibyte)).map(({ bytesMax }) => bytesMax)).toEqual(Array(100).fill(mebibyte))
})

it("waiting partitions begin when the budget grows", async () => {
  const holding = await stall(100, 2048 * mebibyte)
  expect(holding.length).toBeLessThan(100)
  budget.update({ workingBytes: 16_384 * mebibyte })
  await vi.waitUntil(() => holding.length === 100, 5000)
})

it("healthy partitions make progress beside the stalled ones of their job", async () => {
  const holding = await stall(100)
  const stalledCount = holding.length
  vi.advanceTimersByTime(1000)
  await vi.waitUntil(() => holding.length > stalledCount, 5000)
  for (let at = stalledCount; at < 100; at++) {
    expect(holding).toHaveLength(at + 1)
    holding[at].leave()
    await new Promise((resolve) => setImmediate(resolve))
  }
})

it("a job whose partitions all stall takes a bounded part of the reserve, and leaves other jobs their room", async () => {
  const holding = await stall(100)
  const count = holding.length
  for (let second = 0; second < 100; second++) {
    vi.advanceTimersByTime(1000)
    new BatchTurn(newJob(), { bytesMax: mebibyte }).leave()
    await new Promise((resolve) => setImmediate(resolve))
  }
  expect(holding.length - count).toBe((5 * mebibyte) / (5 * 64 * 1024))
  expect((await stall(100)).length).toBeGreaterThan(1)
})

it("stalled jobs share a part of the budget, and each further job still gets a batch", async () => {
  let bytes = 0
  for (let count = 0; count < 20; count++) {
    const holding = await stall(100)
    expect(holding.length).toBeGreaterThan(0)
    for (const { bytesMax } of holding) bytes += 5 * bytesMax
  }
  expect(bytes).toBeLessThan(16 * mebibyte)
  const [healthy] = await stall(1)
  expect(healthy.mayStay).toBe(true)
})

it("a reader gives way to the waiting partitions of its job after its turn", async () => {
  const holding = await stall(100)
  const [[first], count] = [holding, holding.length]
  expect(first.mayStay).toBe(true)
  vi.advanceTimersByTime(1000)
  expect(first.mayStay).toBe(false)
  first.leave()
  await vi.waitUntil(() => holding.length > count)
})

it("after a batch that has decompressed to much, the next readers of its job reserve as much", async () => {
  const job = newJob()
  const room = new BatchTurn(job, { bytesMax: mebibyte })
  room.hold(mebibyte, 8 * mebibyte)
  room.leave()
  expect(await stall(20, 256 * mebibyte, { job, isRead: false })).toHaveLength(1)
})

it("of the readers that find much larger batches than they have reserved, only the first keeps its batch", async () => {
  const readers = await stall(20, 256 * mebibyte, { isRead: false })
  expect(readers.length).toBeGreaterThan(2)
  expect(readers.slice(0, 3).map((room) => room.hold(mebibyte, 8 * mebibyte))).toEqual([true, false, false])
})

it("a reader that has given a batch back keeps it at its next turn, although the job has read small ones meanwhile", async () => {
  const [first, large, ...others] = await stall(3, 256 * mebibyte, { isRead: false })
  first.hold(mebibyte, 8 * mebibyte)
  expect(large.hold(mebibyte, 8 * mebibyte)).toBe(false)
  for (const room of [large, ...others]) room.leave()
  first.hold(100, 100)
  await Effect.runPromise(large.enter())
  first.hold(2 * mebibyte, 100)
  expect(large.hold(mebibyte, 8 * mebibyte)).toBe(true)
})

it("once stalled batches have used up the spare memory, further jobs wait and begin in their order", async () => {
  budget.update({ spareBytes: 0 })
  const jobs = []
  for (let count = 0; count < 16; count++) jobs.push(await stall(2, 256 * mebibyte, { isRead: false }))
  const waiting = jobs.filter((holding) => holding.length === 0)
  expect(waiting.length).toBeGreaterThan(1)

  const [[first]] = jobs
  vi.advanceTimersByTime(1000)
  expect(first.mayStay).toBe(false)
  for (const room of jobs[0]) room.leave()
  await vi.waitUntil(() => waiting[0].length > 0)
  expect(waiting.at(-1)).toEqual([])

  budget.update({ spareBytes: 200 * mebibyte })
  await vi.waitUntil(() => waiting.every((holding) => holding.length > 0), 5000)
})

it("a few stalled jobs do not stop the others when memory becomes short, however many batches they hold", async () => {
  for (let count = 0; count < 4; count++) expect(await stall(400, 2 ** 20 * mebibyte)).toHaveLength(400)
  budget.update({ stage: memoryStage.reclaiming, spareBytes: 0 })
  expect(await stall(1, 2048 * mebibyte)).toHaveLength(1)
})

it("a large batch that is stalled in the reserve does not stop the other partitions of its job", async () => {
  const job = newJob()
  const holding = await stall(100, 256 * mebibyte, { job })
  const count = holding.length
  vi.advanceTimersByTime(1000)
  await vi.waitUntil(() => holding.length > count, 5000)
  expect(holding[count].hold(100, 12 * mebibyte)).toBe(true)
  budget.update({ spareBytes: 0 })
  for (const room of holding.slice(0, count)) room.leave()
  await vi.waitUntil(() => holding.length > count + 1, 5000)
})

it("of many jobs whose batches decompress to much, only those that fit keep them, also at their next turn", async () => {
  budget.update({ spareBytes: 200 * mebibyte })
  const rooms: Array<BatchTurn> = []
  for (let count = 0; count < 30; count++) rooms.push(...(await stall(1, 256 * mebibyte, { isRead: false })))
  expect(rooms).toHaveLength(30)
  const refused = rooms.filter((room) => {
    const isKept = room.hold(100, 10 * mebibyte)
    if (!isKept) room.leave()
    return !isKept
  })
  let keptCount = rooms.length - refused.length
  const retries = refused.map((room) => Effect.runFork(Effect.map(room.enter(), () => keptCount++)))
  await new Promise((resolve) => setImmediate(resolve))
  await Effect.runPromise(Fiber.interruptAll(retries))
  expect(keptCount).toBe(6)
})

it("the wait for a decompression does not use up a reader's turn", async () => {
  const [room] = await stall(100)
  vi.advanceTimersByTime(1500)
  expect(room.mayStay).toBe(false)
  room.prolongTurn(1000)
  expect(room.mayStay).toBe(true)
})

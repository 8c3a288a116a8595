import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { expect, it, onTestFinished, vi } from "vitest"
import { BatchRoom } from "../src/internal/BatchRoom.js"

const mebibyte = 2 ** 20

/** Starts a reader for each partition of a job. Each reads a full batch and keeps it. Returns those that have one so far. */
const stall = async (partitions: number, workingBytes = 80 * mebibyte) => {
  processMemory.workingBytes = workingBytes
  const [job, holding] = [{}, [] as Array<BatchRoom>]
  const rooms = Array.from({ length: partitions }, () => new BatchRoom(job, { bytesMax: mebibyte }))
  const read = (room: BatchRoom) => {
    room.hold(room.bytesMax, room.bytesMax)
    holding.push(room)
  }
  const readers = rooms.map((room) => Effect.runFork(Effect.map(room.enter(), () => read(room))))
  onTestFinished(async () => {
    await Effect.runPromise(Fiber.interruptAll(readers))
    for (const room of rooms) room.leave()
    processMemory.workingBytes = Number.POSITIVE_INFINITY
  })
  await new Promise((resolve) => setImmediate(resolve))
  return holding
}

it("with enough memory, every partition has a whole batch", async () => {
  expect((await stall(100, 16_000 * mebibyte)).map(({ bytesMax }) => bytesMax)).toEqual(Array(100).fill(mebibyte))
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
  vi.useFakeTimers({ toFake: ["performance"] })
  onTestFinished(() => void vi.useRealTimers())
  const holding = await stall(100)
  const [[first], count] = [holding, holding.length]
  expect(first.mayStay).toBe(true)
  vi.advanceTimersByTime(1000)
  expect(first.mayStay).toBe(false)
  first.leave()
  await vi.waitUntil(() => holding.length > count)
})

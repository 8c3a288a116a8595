import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { afterEach, expect, it, vi } from "vitest"
import { decompressionPace } from "../src/internal/decompressionPace.js"

const mebibyte = 2 ** 20

const decompress = (job: object, bytes: number) => decompressionPace(job)(Effect.sync(() => new Uint8Array(bytes)))
const nextTurn = () => new Promise((resolve) => setImmediate(resolve))

afterEach(() => {
  processMemory.limitBytes = Number.POSITIVE_INFINITY
  processMemory.refillBackground(Number.POSITIVE_INFINITY)
})

it("each refill lets one large batch pass, and an interrupted reader gives up its place", async () => {
  Object.assign(processMemory, { limitBytes: 256 * mebibyte, backgroundBytes: 0 })
  const done: Array<number> = []
  const readers = [0, 1, 2].map((at) => Effect.runFork(Effect.map(decompress({}, mebibyte), () => done.push(at))))
  await nextTurn()
  await Effect.runPromise(Fiber.interrupt(readers[0]))
  for (const expected of [[], [1]]) {
    await nextTurn()
    expect(done).toEqual(expected)
    processMemory.refillBackground(100_000)
    await vi.waitUntil(() => done.length > expected.length)
  }
  expect(done).toEqual([1, 2])
})

it("a job with small batches does not wait", () => {
  const job = {}
  processMemory.limitBytes = 256 * mebibyte
  Effect.runSync(decompress(job, 1000))
  processMemory.backgroundBytes = 0
  expect(Effect.runSync(decompress(job, 1000))).toHaveLength(1000)
})

it("no job waits on a node with ample memory", () => {
  processMemory.backgroundBytes = 0
  expect(Effect.runSync(decompress({}, mebibyte))).toHaveLength(mebibyte)
})

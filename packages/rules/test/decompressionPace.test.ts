import { Budget, unmeasured } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { afterEach, expect, it, vi } from "vitest"
import { decompressionPace } from "../src/memory/decompressionPace.js"

const budget = new Budget()

const mebibyte = 2 ** 20

const newJob = () => ({ tenant: "", host: { budget } })
const decompress = (job: ReturnType<typeof newJob>, bytes: number) =>
  decompressionPace(job, () => {})(Effect.sync(() => new Uint8Array(bytes)))
const nextTurn = () => new Promise((resolve) => setImmediate(resolve))

afterEach(() => {
  budget.update(unmeasured)
  budget.background.renew(Number.POSITIVE_INFINITY)
})

it("each refill lets one large batch pass, and an interrupted reader gives up its place", async () => {
  budget.update({ workingBytes: 80 * mebibyte })
  budget.background.lower(0)
  const done: Array<number> = []
  const readers = [0, 1, 2].map((at) => Effect.runFork(Effect.map(decompress(newJob(), mebibyte), () => done.push(at))))
  await nextTurn()
  await Effect.runPromise(Fiber.interrupt(readers[0]))
  for (const expected of [[], [1]]) {
    await nextTurn()
    expect(done).toEqual(expected)
    budget.background.renew(100_000)
    await vi.waitUntil(() => done.length > expected.length)
  }
  expect(done).toEqual([1, 2])
})

it("a job with small batches does not wait", () => {
  const job = newJob()
  budget.update({ workingBytes: 80 * mebibyte })
  Effect.runSync(decompress(job, 1000))
  budget.background.lower(0)
  expect(Effect.runSync(decompress(job, 1000))).toHaveLength(1000)
})

it("no job waits while background work is not slowed", () => {
  expect(Effect.runSync(decompress(newJob(), mebibyte))).toHaveLength(mebibyte)
})

it("a small batch between large ones does not switch the pace off, and the reader learns of its wait", async () => {
  const [job, noteWait] = [newJob(), vi.fn()]
  budget.update({ workingBytes: 80 * mebibyte })
  for (const bytes of [4 * mebibyte, 1000]) Effect.runSync(decompress(job, bytes))
  budget.background.lower(0)
  const read = Effect.runPromise(decompressionPace(job, noteWait)(Effect.succeed(new Uint8Array(1))))
  await nextTurn()
  expect(noteWait).not.toHaveBeenCalled()
  budget.background.renew(1)
  await read
  expect(noteWait).toHaveBeenCalledOnce()
})

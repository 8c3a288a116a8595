import { Budget, unmeasured } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { expect, it, onTestFinished, vi } from "vitest"
import { inCopyTurn } from "../src/memory/inCopyTurn.js"

const budget = new Budget()

const mebibyte = 2 ** 20
const job = { host: { budget } }

const refill = () => budget.background.wake()

/** Starts ten requests of 1 MiB that get no answer, on a node without spare memory. */
const stall = async (limitBytes: number) => {
  budget.update({ workingBytes: limitBytes - 176 * mebibyte, spareBytes: 0 })
  const sent: Array<number> = []
  const request = (number: number) =>
    Effect.andThen(
      Effect.sync(() => sent.push(number)),
      Effect.never
    )
  const requests = Array.from({ length: 10 }, (_, number) => Effect.runFork(inCopyTurn(job, mebibyte, request(number))))
  onTestFinished(async () => {
    await Effect.runPromise(Fiber.interruptAll(requests))
    const none = Number.POSITIVE_INFINITY
    budget.update(unmeasured)
    budget.intake.renew(none)
    budget.background.renew(none)
  })
  await new Promise((resolve) => setImmediate(resolve))
  return { requests, sent }
}

it("no request waits on a large node", async () => {
  expect((await stall(2048 * mebibyte)).sent).toHaveLength(10)
})

it("large requests take turns in their order, and a small one passes them", async () => {
  const { requests, sent } = await stall(256 * mebibyte)
  expect(sent).toEqual([0, 1, 2])
  expect(Effect.runSync(inCopyTurn(job, 1000, Effect.succeed("sent")))).toBe("sent")
  await Effect.runPromise(Fiber.interrupt(requests[3]))
  await Effect.runPromise(Fiber.interrupt(requests[0]))
  await vi.waitUntil(() => sent.length > 3)
  expect(sent).toEqual([0, 1, 2, 4])
})

it("waiting requests are sent once memory is spare again", async () => {
  const { sent } = await stall(256 * mebibyte)
  budget.update({ spareBytes: 200 * mebibyte })
  refill()
  await vi.waitUntil(() => sent.length === 10, 5000)
  expect(sent).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9])
})

it("the request of another job passes those of one stalled job", async () => {
  await stall(256 * mebibyte)
  expect(await Effect.runPromise(inCopyTurn({ ...job }, mebibyte, Effect.succeed("sent")))).toBe("sent")
})

it("while clients are slowed, each refill admits a request and leaves the clients their intake", async () => {
  budget.intake.lower(100_000)
  budget.background.lower(0)
  const { sent } = await stall(256 * mebibyte)
  for (const expected of [[], [0], [0, 1]]) {
    expect(sent).toEqual(expected)
    budget.background.renew(100_000)
    refill()
    await new Promise((resolve) => setImmediate(resolve))
  }
  expect(budget.intake.freeBytes).toBe(100_000)
})

import { Worker } from "node:worker_threads"
import { emptyCaches } from "@effectmq/runtime/caches/ProcessCaches"
import { Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { takeThreadSharesFrom } from "@effectmq/runtime/memory/threadShares"
import { expect, it, onTestFinished, vi } from "vitest"
import { runJq } from "../src/jq/runJq.js"

const run = (program: string) => runJq("default", { program, input: "0", timeoutMs: 60_000 })

it.each([
  '"x" * 50000000 | length',
  '("x" * 100000) as $s | range(170) | $s',
  '("x" * 100000) as $s | (range(170) | $s | stderr | empty), 1'
])("%s exceeds the share of a small budget, and the next call works", async (program) => {
  takeThreadSharesFrom(new Budget({ workingBytes: 80 * 2 ** 20 }))
  onTestFinished(() => takeThreadSharesFrom(noBudget))
  expect(await run(program)).toEqual({ error: expect.stringContaining("too much memory") })
  expect(await run('"x" * 5000000 | length')).toEqual({ lines: "5000000" })
})

it("memory pressure ends the thread only once it has been idle for a second", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
  const terminate = vi.spyOn(Worker.prototype, "terminate")
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks())
  await run("1")
  emptyCaches()
  vi.advanceTimersByTime(1000)
  const running = run("2")
  await new Promise((resolve) => setImmediate(resolve))
  emptyCaches()
  expect([await running, terminate.mock.calls.length]).toEqual([{ lines: "2" }, 0])
  vi.advanceTimersByTime(1000)
  emptyCaches()
  expect(terminate).toHaveBeenCalledOnce()
  expect(await run("3")).toEqual({ lines: "3" })
})

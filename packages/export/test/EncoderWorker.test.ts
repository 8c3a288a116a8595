import { Worker } from "node:worker_threads"
import { emptyCaches } from "@effectmq/runtime/caches/ProcessCaches"
import { expect, it, onTestFinished, vi } from "vitest"
import { EncoderWorker } from "../src/EncoderWorker.js"

const open = { call: "open", format: "parquet", schema: undefined, reservedNames: [], keepsBaseTypes: false } as const

it("memory pressure ends the thread only once no file has been open for a second, and the next file gets a new one", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
  const terminate = vi.spyOn(Worker.prototype, "terminate")
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks())
  const pressAfter = (ms: number) => {
    vi.advanceTimersByTime(ms)
    emptyCaches()
  }
  const [first, second] = [EncoderWorker.openFile(), EncoderWorker.openFile()]
  first.close()
  pressAfter(60_000)
  expect(await second.call(open)).not.toHaveProperty("error")
  second.close()
  pressAfter(999)
  expect(terminate).not.toHaveBeenCalled()
  pressAfter(1)
  expect(terminate).toHaveBeenCalledOnce()

  const next = EncoderWorker.openFile()
  expect(await next.call(open)).not.toHaveProperty("error")
  next.close()
})

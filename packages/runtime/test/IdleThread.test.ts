import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { IdleThread } from "../src/caches/IdleThread.js"

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

it.each([0, 1000])("a thread with a grace of %i ms ends once, half a minute after its latest work", (graceMs) => {
  const end = vi.fn()
  const thread = new IdleThread(end, graceMs)
  thread.release()
  vi.advanceTimersByTime(20_000)
  thread.keep()
  vi.advanceTimersByTime(60_000)
  thread.clear()
  thread.release()
  vi.advanceTimersByTime(29_999)
  expect(end).not.toHaveBeenCalled()
  vi.advanceTimersByTime(1)
  expect(end).toHaveBeenCalledOnce()
  thread.clear()
  expect([end.mock.calls.length, vi.getTimerCount()]).toEqual([1, 0])
})

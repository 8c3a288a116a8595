import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { TickTimer } from "../src/driver/TickTimer.js"

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] }))
afterEach(() => void vi.useRealTimers())

const started = () => {
  const firedAtMs: Array<number> = []
  const startMs = performance.now()
  const timer = new TickTimer(50, () => void firedAtMs.push(performance.now() - startMs))
  timer.start()
  return { firedAtMs, timer }
}

it("does not fire while turns take the deferred ticks in time, and keeps its phase afterwards", () => {
  const { firedAtMs, timer } = started()
  const taken = [70, 100, 20, 100].map((gapMs) => {
    timer.set(3)
    vi.advanceTimersByTime(gapMs)
    return timer.takeDeferred(false)
  })
  expect([taken, firedAtMs]).toEqual([[1, 2, 0, 2], []])
  timer.set(3)
  vi.advanceTimersByTime(160)
  expect([firedAtMs, timer.takeDeferred(true), timer.takeElapsed()]).toEqual([[450], 3, 1])
})

it("counts only the deferrable ticks of a stall, and reports the others as missed", () => {
  const { timer } = started()
  timer.set(3)
  vi.advanceTimersByTime(1000)
  expect([timer.takeDeferred(true), timer.takeElapsed()]).toEqual([3, 17])
})

it("is not set again once it is stopped", () => {
  const { timer } = started()
  timer.set(0)
  timer.stop()
  timer.set(1)
  expect(vi.getTimerCount()).toBe(0)
})

import { expect, it } from "@effect/vitest"
import { type Delta, deltaOf } from "@effectmq/metadata/core/image/Delta"
import { emptyImage } from "@effectmq/metadata/core/image/Image"
import * as Effect from "effect/Effect"
import { afterEach, beforeEach, vi } from "vitest"
import { watchStarvation } from "../src/nodes/watchStarvation.js"

let lateMs = 0
beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] })
  vi.spyOn(performance, "now").mockImplementation(() => Date.now() + lateMs)
})
afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
})

it.live("a node is starved from its own fence until its timers are punctual again", () =>
  Effect.gen(function* () {
    const listeners = new Set<(delta: Delta) => void>()
    const onChange = (listener: (delta: Delta) => void) => {
      listeners.add(listener)
      return () => listeners.delete(listener)
    }
    const fence = (nodeId: number) => {
      const events = [{ _tag: "NodeFenced", nodeId, fencedAtMs: 1 }] as const
      for (const listener of listeners) listener({ ...deltaOf(emptyImage, emptyImage), events })
    }
    const isStarved = yield* watchStarvation({ onChange }, 1, () => true)
    fence(2)
    expect(isStarved()).toBe(false)
    fence(1)
    for (let tick = 0; tick < 20; tick++) {
      lateMs += tick % 3 === 0 ? 1000 : 0
      vi.advanceTimersByTime(100)
      expect(isStarved()).toBe(true)
    }
    vi.advanceTimersByTime(500)
    expect(isStarved()).toBe(false)
  })
)

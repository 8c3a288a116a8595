/** Which readings of the voters' clocks the leader believes. */
import type { AgreedClock } from "@effectmq/runtime/clock/AgreedClock"
import type { TimeBounds } from "@effectmq/runtime/clock/Agreement"
import type * as Clock from "effect/Clock"
import { afterEach, expect, it, vi } from "vitest"
import { TimeKeeper } from "../src/time/TimeKeeper.js"

afterEach(() => void vi.useRealTimers())

it.each([
  ["heartbeats that are delayed do not set the time back", 1_250, 0],
  ["a majority of clocks that were set back does", 250, -8_000]
])("%s", (_, intervalMs, expectedShiftMs) => {
  vi.useFakeTimers({ toFake: ["performance", "Date"] })
  let shiftMs = 0
  const clock = {
    isKnown: true,
    get carriedMs() {
      return Date.now() + shiftMs
    },
    follow: ({ latestMs }: TimeBounds) => {
      shiftMs = latestMs - Date.now()
    },
    bounds: () => undefined,
    review: () => {}
  } as unknown as AgreedClock
  const hostClock = { currentTimeMillisUnsafe: () => Date.now() } as Clock.Clock
  const keeper = new TimeKeeper(clock, 1, { voters: () => [1, 2, 3], isLeader: () => true }, hostClock)
  for (let round = 0; round < 16; round++) {
    vi.advanceTimersByTime(intervalMs)
    for (const nodeId of [2, 3]) keeper.exchange(nodeId, Date.now() - 8_000)
    keeper.review()
  }
  expect(shiftMs).toBe(expectedShiftMs)
})

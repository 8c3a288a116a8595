import { afterEach, expect, it, vi } from "vitest"
import { listenedTime } from "../src/connections/listenedTime.js"
import {
  backlogUnitsMax,
  MainBacklog,
  makeBacklogCounters,
  ThreadBacklog,
  WaitedTime,
  waitedMsPerSecondMax
} from "../src/threads/Backlog.js"

afterEach(() => vi.restoreAllMocks())

/** Each wait takes its whole time on a made-up clock, and runs `meanwhile` in place of the other thread. */
const makeSides = () => {
  const counters = makeBacklogCounters()
  const sides = {
    main: new MainBacklog(counters, new WaitedTime()),
    thread: new ThreadBacklog(counters),
    nowMs: 5000,
    meanwhile() {}
  }
  vi.spyOn(performance, "now").mockImplementation(() => sides.nowMs)
  const waits = vi.spyOn(Atomics, "wait").mockImplementation((_counters, _index, _value, timeoutMs = 0) => {
    sides.nowMs += timeoutMs
    sides.meanwhile()
    return "timed-out"
  })
  return Object.assign(sides, { waits })
}

it("waits only once for a thread that makes no progress", () => {
  const { main, thread, waits } = makeSides()
  for (let count = 0; count < 10; count++) {
    main.noteSent(backlogUnitsMax)
    main.waitIfFull()
  }
  expect(waits).toHaveBeenCalledTimes(1)
  thread.noteHandled(1)
  main.waitIfFull()
  expect(waits).toHaveBeenCalledTimes(2)
})

it("waits only for a part of each second for a slow thread", () => {
  const sides = makeSides()
  sides.meanwhile = () => sides.thread.noteHandled(1)
  sides.main.noteSent(2 * backlogUnitsMax)
  for (let count = 0; count < 100; count++) sides.main.waitIfFull()
  expect(sides.nowMs).toBe(5000 + waitedMsPerSecondMax)
})

it("lets a thread wait for the main thread, unless that is waiting itself", () => {
  const sides = makeSides()
  const { main, thread, waits } = sides
  for (const side of [main, thread]) side.noteSent(backlogUnitsMax + 3)
  sides.meanwhile = () => thread.waitIfFull()
  main.waitIfFull()
  expect(waits).toHaveBeenCalledTimes(1)
  sides.meanwhile = () => main.noteHandled(1)
  thread.waitIfFull()
  expect([waits.mock.calls.length, thread.isFull]).toEqual([4, false])
})

it("stops the clock of deadlines while input may wait in a thread", () => {
  let [nowMs, isBehind] = [0, false]
  const listenedMs = listenedTime(
    () => (nowMs += 250),
    () => isBehind
  )
  const before = listenedMs()
  isBehind = true
  expect([listenedMs(), listenedMs()]).toEqual([before, before])
  isBehind = false
  expect(listenedMs()).toBe(before + 250)
})

import { queueChanges } from "@effectmq/queues/scheduling/QueueChanges"
import { expect, it } from "vitest"
import { QueueSums } from "../src/metrics/QueueSums.js"

const setUp = (queueCount: number) => {
  const state = { ready: 2, countCalls: 0, queueCount, listedCount: 0 }
  const counts = () => {
    state.countCalls++
    return { ready: state.ready, unacknowledged: 3, consumers: 1, readyBytes: 0 }
  }
  const paused: Array<() => void> = []
  const sums = new QueueSums(
    function* (visit) {
      for (let left = state.queueCount; left > 0; left--) {
        visit({ counts })
        if (++state.listedCount % 256 === 0) yield
      }
    },
    () => ({ isDue: () => true, resume: (task) => void paused.push(task) })
  )
  const finishPass = (beforeStep?: () => void) => {
    while (paused.length > 0) {
      beforeStep?.()
      paused.shift()?.()
    }
  }
  return { finishPass, state, sums }
}

it("the sums of a few queues are current", () => {
  const { state, sums } = setUp(10)
  expect(sums.read()).toEqual({ queues: 10, consumers: 10, ready: 20, unacknowledged: 30 })
  state.ready = 5
  expect(sums.read().ready).toBe(50)
})

it("many queues are counted in steps, one pass at a time, and a reading never sees half of a pass", () => {
  const { finishPass, state, sums } = setUp(5000)
  sums.read()
  finishPass()
  expect(sums.read()).toEqual({ queues: 5000, consumers: 5000, ready: 10_000, unacknowledged: 15_000 })

  Object.assign(state, { ready: 4, countCalls: 0 })
  queueChanges.count++
  expect([sums.read().ready, sums.read().ready]).toEqual([10_000, 10_000])
  expect(state.countCalls).toBeLessThan(500)
  finishPass()
  expect(sums.read().ready).toBe(20_000)
  expect(state.countCalls).toBe(5000)
})

it("many queues are also listed in steps, and a queue that is declared meanwhile is counted by the next pass", () => {
  const { finishPass, state, sums } = setUp(5000)
  sums.read()
  expect(state.listedCount).toBeLessThan(500)
  state.queueCount++
  queueChanges.count++
  finishPass()
  expect(sums.read().queues).toBe(5000)
  finishPass()
  expect(sums.read().queues).toBe(5001)
})

it("the sums are unknown before the first pass has ended, and while a pass finds many new queues", () => {
  const { finishPass, state, sums } = setUp(500)
  expect(sums.read().ready).toBeNaN()
  finishPass()
  const seen: Array<number> = []
  state.queueCount = 5000
  sums.read()
  finishPass(() => seen.push(sums.read().ready))
  expect(seen).toContainEqual(Number.NaN)
  expect(sums.read().ready).toBe(10_000)
})

it("a queue that is not open makes the sums unknown", () => {
  const counts = () => ({ ready: 0, unacknowledged: 0, consumers: 0, readyBytes: 0 })
  const sums = new QueueSums((visit) => [visit({ counts, fault: "its store has not answered yet" })])
  expect(sums.read()).toMatchObject({ queues: 1, ready: Number.NaN })
})

import { expect, it } from "vitest"
import { ClaimBatches } from "../src/internal/ClaimBatches.js"

const setUp = () => {
  const timers = new Set<() => void>()
  const batches = new ClaimBatches({
    after: (_, task) => {
      timers.add(task)
      return () => timers.delete(task)
    }
  })
  const started: Array<number> = []
  const answers: Array<() => void> = []
  let count = 0
  const add = (claims = 1) => {
    for (let at = 0; at < claims; at++) {
      const number = count++
      batches.add((answered) => {
        started.push(number)
        answers.push(answered)
      })
    }
  }
  const answerAll = () => {
    for (const answered of answers.splice(0)) answered()
  }
  const look = () => {
    for (const task of [...timers]) {
      timers.delete(task)
      task()
    }
  }
  return { add, answerAll, look, started, timers }
}

it("starts the claims of clients that come one by one at once", () => {
  const { add, answerAll, started, timers } = setUp()
  for (let count = 1; count < 10; count++) {
    add()
    expect([started.length, timers.size]).toEqual([count, 0])
    answerAll()
  }
})

it("gathers a crowd until no more come, and keeps its order", () => {
  const { add, answerAll, look, started } = setUp()
  add(3)
  answerAll()
  add()
  look()
  expect(started).toEqual([0, 1])
  look()
  expect(started).toEqual([0, 1, 2, 3])
})

it("starts a batch that is full or old although more come", () => {
  const { add, look, started, timers } = setUp()
  add(2 + 128)
  expect([started.length, timers.size]).toEqual([130, 0])
  for (let looks = 0; looks < 10; looks++) {
    add(2)
    look()
  }
  expect(started).toHaveLength(150)
})

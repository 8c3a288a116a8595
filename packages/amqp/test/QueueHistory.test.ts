/**
 * The history of queues gives back what was sampled, within its limits.
 */
import * as fc from "fast-check"
import { expect, it } from "vitest"
import { QueueHistory } from "../src/admin/QueueHistory.js"

const makeQueue = (name = "q") => {
  const values = { ready: 0, unacknowledged: 0, published: 0, delivered: 0 }
  return { name, values, counts: () => values, totals: () => values }
}

const field = fc.constantFrom(...(["ready", "unacknowledged", "published", "delivered", undefined] as const))

it("gives each queue the newest of its samples, and stays within its limits", () =>
  fc.assert(
    fc.property(fc.array(fc.array(field, { minLength: 4, maxLength: 4 }), { maxLength: 30 }), (rounds) => {
      const history = new QueueHistory({ framesMax: 8, changesMax: 20 })
      const queues = [0, 1, 2, 3].map((firstRound) => ({ firstRound, queue: makeQueue(), sampled: [] as Array<object> }))
      for (const [round, changes] of rounds.entries()) {
        for (const [at, { firstRound, queue, sampled }] of queues.entries()) {
          if (round < firstRound) continue
          const before = history.samplesOf(queue)
          const changed = changes[at]
          if (changed !== undefined) queue.values[changed]++
          history.sample(queue)
          // A request can arrive in the middle of a round.
          expect(history.samplesOf(queue)).toEqual(before)
          sampled.push({ atMs: round, ...queue.values })
        }
        history.endRound(round)
        expect(history.size).toBeLessThanOrEqual(20)
        for (const { queue, sampled } of queues) {
          const samples = history.samplesOf(queue)
          expect(samples.length).toBeLessThanOrEqual(8)
          expect(samples.length).toBeGreaterThanOrEqual(Math.min(5, sampled.length))
          expect(samples).toEqual(sampled.slice(sampled.length - samples.length))
        }
      }
    }),
    { numRuns: 50, seed: 1 }
  ))

it("stores nothing for idle queues, and still has their history", () => {
  const history = new QueueHistory({ framesMax: 3, changesMax: 1 })
  const queues = Array.from({ length: 100 }, makeQueue)
  for (const { values } of queues) values.ready = 5
  for (let round = 0; round < 5; round++) {
    for (const queue of queues) history.sample(queue)
    history.endRound(round)
  }
  expect(history.size).toBe(0)
  expect(history.samplesOf(queues[99])).toMatchObject([2, 3, 4].map((atMs) => ({ atMs, ready: 5 })))
})

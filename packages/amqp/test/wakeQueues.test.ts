/**
 * The turns of the event loop that the waking of restored queues takes.
 */
import type { Queue } from "@effectmq/queues/Queue"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { wakeInSteps } from "../src/hosts/wakeQueues.js"

/** Returns how many queues were woken in each turn. */
const countsPerTurn = async (
  count: number,
  { expiresMs, fault, ready = 0 }: { expiresMs?: number; fault?: string; ready?: number }
) => {
  const queue = { fault, settings: { expiresMs }, counts: () => ({ ready }) } as unknown as Queue
  const counts: Array<number> = []
  let isNewTurn = true
  function* woken(): Generator<Queue> {
    for (let at = 0; at < count; at++) {
      if (isNewTurn) {
        isNewTurn = false
        counts.push(0)
        setImmediate(() => (isNewTurn = true))
      }
      counts.push((counts.pop() ?? 0) + 1)
      yield queue
    }
  }
  await Effect.runPromise(wakeInSteps(woken()))
  return counts
}

it.each([{ ready: 1 }, { expiresMs: 1000 }])("wakes at most 100 queues in a turn if they have work: %o", async (given) => {
  expect(Math.max(...(await countsPerTurn(1000, given)))).toBe(100)
})

it.each([{}, { fault: "not open", expiresMs: 1000 }])("takes few turns for queues without work: %o", async (given) => {
  expect((await countsPerTurn(20_000, given)).length).toBeLessThanOrEqual(51)
})

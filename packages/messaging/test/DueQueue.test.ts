/** A queue of due times with more entries than fit into one of its pages. */
import { expect, it } from "vitest"
import { DueQueue } from "../src/collections/DueQueue.js"

const dueMsOf = (value: number): number => (value * 7919) % 1000

const fill = (queue: DueQueue<number>, count: number): Array<number> => {
  const values = Array.from({ length: count }, (_, value) => value)
  for (const value of values) queue.push(dueMsOf(value), value)
  return values.sort((left, right) => dueMsOf(left) - dueMsOf(right))
}

const drained = (queue: DueQueue<number>): Array<number> => Array.from(queue.drain(), ([, value]) => value)

const longestArrayIn = (value: unknown): number =>
  typeof value === "object" && value !== null
    ? Math.max(Array.isArray(value) ? value.length : 0, ...Object.values(value).map(longestArrayIn))
    : 0

it.each([4095, 4096, 4097, 13_000])("gives %i entries by due time and then by age, also after removals", (count) => {
  const queue = new DueQueue<number>()
  const inOrder = fill(queue, count)
  expect(drained(queue)).toEqual(inOrder)
  fill(queue, count)
  queue.retain((value) => value % 5 !== 0)
  queue.prune((value) => value % 3 !== 0, 3 * count)
  expect(drained(queue)).toEqual(inOrder.filter((value) => value % 5 !== 0 && value % 3 !== 0))
})

it("has no array that grows with all entries, and keeps none once it is empty", () => {
  const queue = new DueQueue<number>()
  fill(queue, 20_000)
  expect(longestArrayIn(queue)).toBeLessThan(5000)
  drained(queue)
  expect(longestArrayIn(queue)).toBe(0)
})

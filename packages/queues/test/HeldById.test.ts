import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { expect, it } from "vitest"
import { HeldById } from "../src/links/server/HeldById.js"

it("behaves like a map, also for values that stay while the ring moves on", () => {
  const random = new SeededRandom(1, 1)
  const held = new HeldById<number>()
  const model = new Map<number, number>()
  const wrongIds: Array<number> = []
  for (let value = 0; value < 20_000; value++) {
    const newest = held.add(value)
    model.set(newest, value)
    const id = newest + 2 - random.int(0, random.chance(0.8) ? 5 : 10_000)
    if (held.take(id) !== model.get(id)) wrongIds.push(id)
    model.delete(id)
  }
  expect([wrongIds, held.size]).toEqual([[], model.size])
  const isEven = (value: number) => value % 2 === 0
  expect(held.takeAll(isEven)).toEqual([...model.values()].filter(isEven))
  expect(held.takeAll()).toEqual([...model.values()].filter((value) => !isEven(value)))
  expect([held.size, held.add(0)]).toEqual([0, 20_001])
})

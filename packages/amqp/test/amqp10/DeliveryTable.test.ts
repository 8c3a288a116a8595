/** The table of unsettled deliveries, compared with a map. */
import * as fc from "fast-check"
import { expect, it } from "vitest"
import { DeliveryTable } from "../../src/amqp10/DeliveryTable.js"

const step = fc.record({
  added: fc.oneof(fc.nat(20), fc.nat(6000)),
  /** Deliveries that are sent settled take an id too. */
  stride: fc.constantFrom(1, 1, 3, 8),
  /** Every nth entry stays. */
  keptEvery: fc.constantFrom(1, 2, 100, 100_000),
  isRolledBack: fc.boolean()
})

it.each([0, 2 ** 31 - 50, 2 ** 32 - 50])("has the entries of a map, oldest first, with ids from %d on", async (firstId) => {
  for (const steps of await fc.sample(fc.array(step, { minLength: 6, maxLength: 6 }), { seed: 1, numRuns: 4 })) {
    const table = new DeliveryTable<{ deliveryId: number }>()
    const ids = new Set<number>()
    let nextId = firstId
    for (const { added, isRolledBack, keptEvery, stride } of steps) {
      for (let count = 0; count < added; count++, nextId = (nextId + stride) >>> 0) {
        table.add({ deliveryId: nextId })
        ids.add(nextId)
      }
      const settled = [...ids].filter((_, index) => (index + 1) % keptEvery !== 0)
      expect(settled.filter((id) => table.take(id)?.deliveryId !== id)).toEqual([])
      expect([...settled, nextId].filter((id) => table.take(id) !== undefined)).toEqual([])
      for (const deliveryId of settled.reverse()) {
        if (isRolledBack) table.add({ deliveryId })
        else ids.delete(deliveryId)
      }
      const found = table.all(({ deliveryId }) => deliveryId % 5 > 0).map(({ deliveryId }) => deliveryId)
      expect([table.size, found.join()]).toEqual([ids.size, [...ids].filter((id) => id % 5 > 0).join()])
    }
  }
})

it("gives up its slots when a burst is settled", () => {
  const table = new DeliveryTable<{ deliveryId: number }>()
  for (let deliveryId = 0; deliveryId < 10_000; deliveryId++) table.add({ deliveryId })
  for (let deliveryId = 1; deliveryId < 10_000; deliveryId++) table.take(deliveryId)
  expect([table.size, table.capacity]).toEqual([1, 256 + 1])
})

import * as fc from "fast-check"
import { expect, it } from "vitest"
import { Watermark } from "../src/cluster/core/Watermark.js"

const operations = fc.array(
  fc.tuple(fc.constantFrom("begin", "begin", "end", "end", "pass", "rewind"), fc.integer({ min: 1, max: 4 })),
  { maxLength: 60, size: "max" }
)

it("stands just below the lowest open number, or at the newest one", async () => {
  const property = fc.property(operations, (steps) => {
    const watermark = new Watermark()
    const open = new Set<number>()
    let newest = 0
    const expected = () => Math.min(newest + 1, ...open) - 1
    for (const [operation, distance] of steps) {
      if (operation === "end") {
        // The number may have ended already, or may never have begun.
        open.delete(newest + 2 - distance)
        watermark.end(newest + 2 - distance)
      } else if (operation === "rewind") {
        newest = expected()
        open.clear()
        watermark.rewind()
      } else {
        newest += distance
        if (operation === "begin") open.add(newest)
        watermark[operation](newest)
      }
      expect([watermark.value, watermark.newest]).toEqual([expected(), newest])
    }
  })
  await fc.assert(property, { seed: 1, numRuns: 300 })
})

import * as fc from "fast-check"
import { expect, it } from "vitest"
import { exceededJsonLimit } from "../src/limits/JsonLimits.js"

const partsOf = (value: unknown) => (typeof value === "object" && value !== null ? Object.values(value) : undefined)
const depthOf = (value: unknown): number => 1 + Math.max(partsOf(value) ? 0 : -1, ...(partsOf(value) ?? []).map(depthOf))
/** An empty object or array counts as if it had one part. */
const countOf = (value: unknown): number =>
  partsOf(value)?.reduce<number>((sum, part) => sum + countOf(part), partsOf(value)?.length || 1) ?? 0

it("counts values and levels exactly, whatever the strings contain", async () => {
  const property = fc.property(fc.array(fc.jsonValue()), (value) => {
    const text = JSON.stringify([...value, '\\"[{,', "\\"])
    const [valuesMax, depthMax] = [countOf(JSON.parse(text)), depthOf(JSON.parse(text))]
    expect(exceededJsonLimit(text, { valuesMax, depthMax })).toBeUndefined()
    expect(exceededJsonLimit(text, { valuesMax: valuesMax - 1, depthMax })).toMatch(/values/)
    expect(exceededJsonLimit(text, { valuesMax, depthMax: depthMax - 1 })).toMatch(/nested/)
  })
  await fc.assert(property, { seed: 1 })
})

it("counts the members of a wide object tenfold", () => {
  const wide = Object.fromEntries(Array.from({ length: 101 }, (_, at) => [at, 0]))
  const exceeded = (valuesMax: number) => exceededJsonLimit(JSON.stringify([wide, wide]), { valuesMax, depthMax: 2 })
  expect([exceeded(222), exceeded(221)]).toEqual([undefined, "has more than 221 values"])
})

import { expect, it } from "vitest"
import { AgedMap, generationSizeMax } from "../src/retained/AgedMap.js"

it("keeps its order across generations, also while it changes during an iteration", () => {
  const map = new AgedMap<number, number>()
  const count = generationSizeMax + 2
  for (let key = 0; key < count; key++) map.append(key, -key)
  const found: Array<number> = []
  for (const [key] of map.entries()) {
    if (key < generationSizeMax) map.delete(key)
    else found.push(key)
    if (key === 5) map.append(count, 1)
  }
  expect(found).toEqual([count - 2, count - 1, count])
  expect([map.get(0), map.get(count - 1), map.delete(0), map.delete(count)]).toEqual([undefined, 1 - count, false, true])
})

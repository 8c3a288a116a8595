import { expect, it } from "vitest"
import { LargeMap, partSizeMax } from "../src/core/LargeMap.js"

it("has each key once, also when a key of a later part is set while the first part has room", () => {
  const map = new LargeMap<number, number>()
  const last = partSizeMax + 1
  for (let key = 0; key <= last; key++) map.set(key, key)
  map.delete(0)
  map.set(last, -1).set(1, -2)
  expect([map.size, map.get(last), map.get(1), map.has(0)]).toEqual([last, -1, -2, false])
  let visits = 0
  for (const [key] of map) if (map.delete(key)) visits++
  expect([visits, map.size, [...map.values()]]).toEqual([last, 0, []])
})

import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { expect, it } from "vitest"
import { LeastRecent } from "../src/caches/LeastRecent.js"

it("drops the values that were used longest ago", () => {
  const dropped: Array<string> = []
  const cache = new LeastRecent<string>(
    () => 4000,
    (name) => dropped.push(name)
  )
  for (const name of ["a", "b", "c"]) cache.set(name, name, 1000)
  cache.get("a")
  cache.delete("c")
  for (const name of ["d", "e"]) cache.set(name, name, 1000)
  expect(dropped).toEqual(["b"])
  cache.set("too large", "", 5000)
  expect([dropped, cache.names()]).toEqual([["b", "a", "d", "e", "too large"], []])
})

it("keeps no deleted value in memory while it is below its limit", async () => {
  const cache = new LeastRecent<object>(() => Number.POSITIVE_INFINITY)
  const fill = () =>
    Array.from({ length: 100 }, (_, index) => {
      const value = {}
      cache.set(`${index}`, value, 1)
      return new WeakRef(value)
    })
  const references = fill()
  for (const name of cache.names()) cache.delete(name)
  await new Promise((resolve) => setImmediate(resolve))
  setFlagsFromString("--expose-gc")
  runInNewContext("gc")()
  expect([references.filter((one) => one.deref() !== undefined).length, cache.names()]).toEqual([0, []])
})

import { expect, it } from "vitest"
import { Cache } from "../src/caches/Cache.js"
import { ownBytes, ownPrefix } from "../src/memory/OwnCopies.js"
import { cachedBytes, cachePeriodMs, emptyCaches, expireCaches } from "../src/caches/ProcessCaches.js"

it("keeps to both of its limits, and drops the least recently used entry first", () => {
  const cache = new Cache<string, number>({ bytesMax: 10_000, entriesMax: 3 })
  for (const key of ["a", "b", "c"]) cache.set(key, 1, 10)
  cache.get("a")
  cache.set("d", 1, 10)
  expect(cache.names()).toEqual(["a", "c", "d"])
  cache.set("large", 1, 9400)
  expect(cache.names()).toEqual(["d", "large"])
})

it.each([1, 3])("drops an entry that was not used for %i whole periods", (periods) => {
  const cache = new Cache<string, number>({ bytesMax: 10_000, idleMs: periods * cachePeriodMs })
  for (const key of ["used", "idle"]) cache.set(key, 1, 10)
  for (let period = 0; period <= periods; period++) {
    expect([cache.get("used"), cache.has("idle")]).toEqual([1, true])
    expireCaches()
  }
  expect(cache.names()).toEqual(["used"])
})

it("is counted and emptied with all other caches, and can be filled again", () => {
  const dropped: Array<string> = []
  const caches = [{}, { dropped: (key: string) => dropped.push(key) }].map(
    (more) => new Cache<string, number>({ bytesMax: 10_000, ...more })
  )
  emptyCaches()
  for (const key of ["a", "b"]) {
    for (const cache of caches) cache.set(key, 1, 744)
    expect([emptyCaches(), cachedBytes()]).toEqual([2000, 0])
    expect(caches.flatMap((cache) => cache.names())).toEqual([])
  }
  expect(dropped).toEqual(["a", "b"])
})

it("cuts a small value loose from a large one without changing it", () => {
  const large = Buffer.alloc(10_000, "abc")
  const small = ownBytes(large.subarray(1, 4))
  expect([String(small), small.buffer.byteLength]).toEqual(["bca", 3])
  expect(ownBytes(large)).toBe(large)
  expect(ownPrefix("a😀", 2)).toBe("a\ud83d")
})

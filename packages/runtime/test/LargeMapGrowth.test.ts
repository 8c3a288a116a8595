/**
 * V8 doubles a map's table when its size passes a power of two. The parts of a `LargeMap` must not all do that together.
 */
import { LargeMap } from "../src/collections/LargeMap.js"
import { expect, it } from "vitest"

it("spreads the growth of its parts over many insertions", () => {
  const map = new LargeMap<string, number>()
  const { set } = Map.prototype
  const grownAt: Array<number> = []
  let at = 0
  Map.prototype.set = function (this: Map<unknown, unknown>, key: unknown, value: unknown) {
    if (this.size === 2048 && this !== map) grownAt.push(at)
    return set.call(this, key, value)
  }
  try {
    for (; at < 300_000; at++) map.set(`devices/${at}/commands`, at)
  } finally {
    Map.prototype.set = set
  }
  const together = grownAt.map((from) => grownAt.filter((other) => other >= from && other < from + 2000).length)
  expect(grownAt).toHaveLength(64)
  expect(Math.max(...together)).toBeLessThan(8)
})

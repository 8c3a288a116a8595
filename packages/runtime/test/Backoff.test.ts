import { expect, it } from "vitest"
import { backoffMs } from "../src/clock/Backoff.js"

it("doubles up to the limit, however many pauses there were", () => {
  expect([0, 1, 2, 3, 5000].map((pauses) => backoffMs({ firstMs: 10, maxMs: 50 }, pauses))).toEqual([10, 20, 40, 50, 50])
  expect(backoffMs({ firstMs: 0, maxMs: 50 }, 5000)).toBe(0)
})

it("applies jitter after the limit", () => {
  expect([0, 0.5, 1].map((random) => backoffMs({ firstMs: 10, maxMs: 40, jitter: [0.5, 1.5] }, 9, random))).toEqual([20, 40, 60])
})

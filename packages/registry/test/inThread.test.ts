import { cachedBytes, emptyCaches } from "@effectmq/runtime/caches/ProcessCaches"
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import * as Effect from "effect/Effect"
import { afterEach, expect, it } from "vitest"
import { inThread } from "../src/internal/inThread.js"

const mebibyte = 2 ** 20

const avro = (count: number) => {
  const fields = Array.from({ length: count }, (_, at) => ({ name: `f${at}`, type: "int", default: 0 }))
  return {
    type: "AVRO" as const,
    schema: JSON.stringify({ type: "record", name: "Wide", fields }),
    references: [],
    dependencies: []
  }
}

afterEach(() => {
  emptyCaches()
  processMemory.limitBytes = processMemory.workingBytes = Number.POSITIVE_INFINITY
})

it("an idle thread counts as a cache, and emptying the caches does not disturb a call", async () => {
  await Effect.runPromise(inThread("verify", avro(1)))
  expect(cachedBytes()).toBeGreaterThan(mebibyte)
  const call = Effect.runPromise(inThread("describe", avro(2), false))
  emptyCaches()
  expect((await call).text.schema).toContain("f1")
  emptyCaches()
  expect(cachedBytes()).toBe(0)
})

it("a small node compares many schemas of the largest size, and keeps no thread that has grown", async () => {
  Object.assign(processMemory, { limitBytes: 256 * mebibyte, workingBytes: 80 * mebibyte })
  for (let count = 5500; count < 5510; count++) {
    const earlier = [{ version: 1, source: avro(count) }]
    const comparing = { earlier, compatibility: "BACKWARD" as const, isStrict: true, stepsBefore: 0 }
    expect((await Effect.runPromise(inThread("compare", avro(count + 1), comparing))).problems).toEqual([])
    expect(cachedBytes()).toBeLessThanOrEqual(20 * mebibyte)
  }
})

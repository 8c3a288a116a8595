/**
 * What the memory budget of the process does to the limits of connections.
 */
import { layerMemory } from "@effectmq/metrics/PrometheusMeters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import { Budget, MemoryBudget, memoryStage, unmeasured } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { afterEach, expect, it } from "vitest"
import { Admission } from "../src/listeners/Admission.js"

const budget = new Budget()

const mebibyte = 1024 * 1024

const limitsWith = (more: { readonly memoryBytesMax?: number }) => {
  const layer = Layer.provide(ConnectionLimits.layer({ ...ConnectionLimits.defaultConnectionLimits, ...more }), layerMemory)
  return Effect.runPromise(Effect.provideService(Effect.provide(ConnectionLimits.ConnectionLimits, layer), MemoryBudget, budget))
}

afterEach(() => budget.update(unmeasured))

it("lowers the default size in a small process, and a given size only while memory is short", async () => {
  const all = await Promise.all([limitsWith({}), limitsWith({ memoryBytesMax: 90 * mebibyte })])
  const sizes = () => all.map(({ memory }) => Number(memory?.bytesMax()) / mebibyte)
  budget.update({ workingBytes: 100 * mebibyte })
  expect(sizes()).toEqual([50, 90])
  budget.update({ stage: memoryStage.reclaiming })
  expect(sizes()).toEqual([50, 50])
})

it("lowers the default size as the rest of the process fills the budget", async () => {
  const { memory } = await limitsWith({})
  const sizeAt = (usedMib: number) => {
    budget.update({ limitBytes: 512 * mebibyte, workingBytes: 320 * mebibyte, usedBytes: usedMib * mebibyte })
    return Number(memory?.bytesMax()) / mebibyte
  }
  expect([100, 373, 500].map(sizeAt)).toEqual([160, 75, 40])
})

it("still admits some connections when memory is used up", async () => {
  const admission = new Admission(await limitsWith({}), undefined)
  budget.update({ isExhausted: true })
  expect(Array.from({ length: 257 }, () => admission.enter(0))).toEqual([...new Array(256).fill(undefined), "total-limit"])
})

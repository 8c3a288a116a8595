/**
 * What the memory budget of the process does to the limits of connections.
 */
import { layerMemory } from "@effectmq/metrics/PrometheusMeters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import { memoryStage, processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { afterEach, expect, it } from "vitest"
import { Admission } from "../src/internal/Admission.js"

const mebibyte = 1024 * 1024

const limitsWith = (more: { readonly memoryBytesMax?: number }) => {
  const layer = Layer.provide(ConnectionLimits.layer({ ...ConnectionLimits.defaultConnectionLimits, ...more }), layerMemory)
  return Effect.runPromise(Effect.provide(ConnectionLimits.ConnectionLimits, layer))
}

afterEach(() => {
  Object.assign(processMemory, { workingBytes: Number.POSITIVE_INFINITY, stage: memoryStage.normal, isExhausted: false })
})

it("lowers the default size in a small process, and a given size only while memory is short", async () => {
  const all = await Promise.all([limitsWith({}), limitsWith({ memoryBytesMax: 90 * mebibyte })])
  const sizes = () => all.map(({ memory }) => Number(memory?.bytesMax()) / mebibyte)
  processMemory.workingBytes = 100 * mebibyte
  expect(sizes()).toEqual([50, 90])
  processMemory.stage = memoryStage.reclaiming
  expect(sizes()).toEqual([50, 50])
})

it("still admits some connections when memory is used up", async () => {
  const admission = new Admission(await limitsWith({}), undefined)
  processMemory.isExhausted = true
  expect(Array.from({ length: 257 }, () => admission.enter(0))).toEqual([...new Array(256).fill(undefined), "total-limit"])
})

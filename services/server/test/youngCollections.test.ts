import { execFile } from "node:child_process"
import process from "node:process"
import { promisify } from "node:util"
import { expect, it } from "vitest"

/** Runs the body in a process of its own, with the built module, and returns the counts of its collections. */
const collectionsOf = async (body: string) => {
  const script = `
    import { constants, PerformanceObserver } from "node:perf_hooks"
    import { setImmediate as nextTurn } from "node:timers/promises"
    import { getHeapStatistics } from "node:v8"
    import { measureMemory } from "node:vm"
    import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import { Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
    import * as Effect from "effect/Effect"
    import { layer } from "${new URL("../dist/memory/youngCollections.js", import.meta.url)}"
    const counts = { young: 0, full: 0, forcedFull: 0, bufferMebibytesMax: 0 }
    const observer = new PerformanceObserver((list) => {
      for (const { detail } of list.getEntries()) {
        if (detail.kind === constants.NODE_PERFORMANCE_GC_MINOR) counts.young++
        if (detail.kind !== constants.NODE_PERFORMANCE_GC_MAJOR) continue
        counts.full++
        if (detail.flags & constants.NODE_PERFORMANCE_GC_FLAGS_FORCED) counts.forcedFull++
      }
    })
    const receive = async (mebibytes, bytesPerTurn = 2 ** 19) => {
      observer.observe({ entryTypes: ["gc"] })
      for (let left = mebibytes * 2 ** 20; left > 0; left -= bytesPerTurn) {
        noteAllocated(Buffer.allocUnsafeSlow(bytesPerTurn).length)
        counts.bufferMebibytesMax = Math.max(counts.bufferMebibytesMax, getHeapStatistics().external_memory / 2 ** 20)
        await nextTurn()
      }
    }
    // A new heap soon needs its first full collection, during which buffers are not collected.
    const warmUp = async () => {
      await measureMemory({ execution: "eager" })
      await receive(128)
      counts.young = counts.full = counts.bufferMebibytesMax = 0
    }
    const budget = new Budget()
await Effect.runPromise(Effect.promise(async () => { ${body} }).pipe(Effect.provide(layer), Effect.provideService(MemoryBudget, budget)))
    console.log(JSON.stringify(counts))
  `
  // How soon a background thread frees the dead buffers depends on the load of the machine.
  const flags = ["--no-concurrent-array-buffer-sweeping", "--no-memory-reducer", "--input-type=module", "--eval", script]
  return JSON.parse((await promisify(execFile)(process.execPath, flags)).stdout)
}

it("a GiB of short-lived buffers causes no full collection, and few of them wait for a young one", async () => {
  const { bufferMebibytesMax, full, young } = await collectionsOf("await warmUp(); await receive(1024)")
  expect(full).toBe(0)
  expect(young).toBeLessThan(64)
  expect(bufferMebibytesMax).toBeLessThan(32)
})

it("fewer of them wait in a process with a small budget", async () => {
  const { bufferMebibytesMax } = await collectionsOf(
    "budget.update({ workingBytes: 80 * 2 ** 20 }); await warmUp(); await receive(256)"
  )
  expect(bufferMebibytesMax).toBeLessThan(18)
})

it("does not turn a full collection that runs in steps into one long pause", async () => {
  const { forcedFull, full } = await collectionsOf(`
    globalThis.state = Array.from({ length: 1_000_000 }, (_, at) => ({ at }))
    let isMeasured = false
    measureMemory({ execution: "eager" }).then(() => (isMeasured = true))
    while (!isMeasured || counts.full === 0) await receive(30, 15 * 2 ** 20)
  `)
  expect(full).toBeGreaterThan(0)
  expect(forcedFull).toBe(0)
})

it("goes on when another broker of the process stops", async () => {
  const inner = "await Effect.runPromise(Effect.provide(Effect.void, layer))"
  const { bufferMebibytesMax } = await collectionsOf(`${inner}; await warmUp(); await receive(256)`)
  expect(bufferMebibytesMax).toBeLessThan(32)
})

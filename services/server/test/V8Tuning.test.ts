import { execFile } from "node:child_process"
import process from "node:process"
import { promisify } from "node:util"
import { expect, it } from "vitest"

/** Prints the heap limits of the main thread and of a worker, in MiB. It imports the built module. */
const script = `
  import { once } from "node:events"
  import { getHeapStatistics } from "node:v8"
  import { Worker } from "node:worker_threads"
  import { tuneV8 } from "@effectmq/server/memory/V8Tuning"
  import * as Effect from "effect/Effect"
  await Effect.runPromise(Effect.scoped(tuneV8))
  const report = "require('node:worker_threads').parentPort.postMessage(require('node:v8').getHeapStatistics().heap_size_limit)"
  const worker = new Worker(report, { eval: true, execArgv: [], resourceLimits: { maxOldGenerationSizeMb: 64 } })
  const [workerBytes] = await once(worker, "message")
  console.log(JSON.stringify([getHeapStatistics().heap_size_limit / 2 ** 20, workerBytes / 2 ** 20]))
`

it("the heap limit of the process holds for the main thread, and a worker thread keeps its own", async () => {
  const flags = ["--max-old-space-size=6000", "--input-type=module", "--eval", script]
  const [main, worker] = JSON.parse((await promisify(execFile)(process.execPath, flags)).stdout)
  expect(main).toBeGreaterThanOrEqual(6000)
  expect(worker).toBeLessThan(500)
})

it("a small buffer shares a block of at most 8 KiB, whatever Node's default is", async () => {
  const poolScript = `
    import { tuneV8 } from "@effectmq/server/memory/V8Tuning"
    import * as Effect from "effect/Effect"
    Buffer.poolSize = 65536
    await Effect.runPromise(Effect.scoped(tuneV8))
    console.log(Array.from({ length: 100 }, () => Buffer.allocUnsafe(1000)).pop().buffer.byteLength)
  `
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", poolScript])
  expect(Number(stdout)).toBeLessThan(9 * 1024)
})

/** Prints the latest flag of a process that uses no processor time: after a trickle of buffers, after a burst, and ten seconds later. */
const burstScript = `
  import { syncBuiltinESMExports } from "node:module"
  import v8 from "node:v8"
  import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { leaveRoomForBuffers } from "@effectmq/server/memory/V8Tuning"
  import * as Effect from "effect/Effect"
  import * as TestClock from "effect/testing/TestClock"
  let latest
  v8.setFlagsFromString = (flag) => (latest = flag)
  v8.getHeapStatistics = () => ({ used_heap_size: 30_000_000 })
  process.cpuUsage = () => ({ system: 0, user: 0 })
  syncBuiltinESMExports()
  const run = Effect.gen(function* () {
    yield* Effect.forkScoped(leaveRoomForBuffers(new Budget()))
    for (let second = 0; second < 20; second++) {
      noteAllocated(1_000_000)
      yield* TestClock.adjust("1 second")
    }
    const afterTrickle = latest
    noteAllocated(10_000_000)
    const afterBurst = latest
    yield* TestClock.adjust("10 seconds")
    console.log(JSON.stringify([afterTrickle, afterBurst, latest]))
  })
  await Effect.runPromise(Effect.provide(Effect.scoped(run), TestClock.layer()))
`

it("a burst of buffers gives a quiet process the room of a busy one at once, and a trickle does not", async () => {
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", burstScript])
  expect(JSON.parse(stdout)).toEqual([50, 300, 50].map((percent) => `--heap-growing-percent=${percent}`))
})

/** Prints the flags that a process with the given budget sets. */
const flagsScript = (limitBytes: number) => `
  import { syncBuiltinESMExports } from "node:module"
  import v8 from "node:v8"
  import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { leaveRoomForBuffers, tuneV8 } from "@effectmq/server/memory/V8Tuning"
  import * as Effect from "effect/Effect"
  v8.setFlagsFromString = console.log
  v8.getHeapStatistics = () => ({ used_heap_size: 100_000_000 })
  syncBuiltinESMExports()
  const budget = new Budget( { limitBytes: ${limitBytes}, workingBytes: 80 * 2 ** 20, usedBytes: 170 * 2 ** 20 })
  await Effect.runPromise(Effect.scoped(Effect.all([tuneV8, Effect.forkScoped(leaveRoomForBuffers(budget)), Effect.yieldNow])))
`

it("a small process optimises no WebAssembly, and lets its heap grow only as far as its budget has room", async () => {
  const flagsAt = async (mebibytes: number) =>
    (await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", flagsScript(mebibytes * 2 ** 20)])).stdout
  const [small, large] = await Promise.all([flagsAt(256), flagsAt(4096)])
  expect(small).toMatch(/--heap-growing-percent=30\s+--no-wasm-tier-up\s+--no-wasm-dynamic-tiering\s+--no-sparkplug/)
  expect(large).toContain("--heap-growing-percent=300")
  expect(large).not.toMatch(/wasm|sparkplug/)
})

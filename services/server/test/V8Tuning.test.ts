import { execFile } from "node:child_process"
import process from "node:process"
import { promisify } from "node:util"
import { expect, it } from "vitest"

/** Prints the heap limits of the main thread and of a worker, in MiB. It imports the built module. */
const script = `
  import { once } from "node:events"
  import { getHeapStatistics } from "node:v8"
  import { Worker } from "node:worker_threads"
  import { tuneV8 } from "@effectmq/server/V8Tuning"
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

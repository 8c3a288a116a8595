/**
 * Runs jq programs in the process's one thread for them. Tenants take turns.
 *
 * The thread starts with the first call and ends a while after the last. A program that exceeds its time or memory ends the thread, and the
 * next call starts a new one.
 */
import { once } from "node:events"
import { Worker } from "node:worker_threads"
import { IdleThread } from "@effectmq/runtime/caches/IdleThread"
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import { threadShares } from "@effectmq/runtime/memory/threadShares"
import * as Effect from "effect/Effect"
import type { JqResult } from "../core/Frame.js"
import type { JqCall } from "../core/functions/jq.js"
import { Outage } from "../Connector.js"

const graceMs = 1000
const tickMsMax = 100
const memoryBytesMax = 256 * 1024 * 1024

/** Node cannot run the sources, so from there it takes the built file. */
const script = new URL(import.meta.url.endsWith(".ts") ? "../../dist/jq/jqThread.js" : "./jqThread.js", import.meta.url)

const turns = new FairQueue({ runningMax: 1 })
let current: Worker | undefined

const stop = async (): Promise<void> => {
  const worker = current
  current = undefined
  await worker?.terminate()
}

const idleThread = new IdleThread(stop, graceMs)

const start = async (): Promise<Worker> => {
  const workerData = { memoryBytesMax: Math.min(memoryBytesMax, threadShares.jq) }
  const resourceLimits = { maxOldGenerationSizeMb: 128 }
  const worker = new Worker(script, { execArgv: [], env: {}, stderr: true, resourceLimits, workerData })
  worker.on("error", () => undefined).stderr.resume()
  await once(worker, "message").catch((error) => {
    throw new Outage(`jq cannot be started: ${error}`)
  })
  return worker
}

const ask = async (call: JqCall): Promise<JqResult> => {
  idleThread.keep()
  const worker = (current ??= await start())
  const late = new AbortController()
  // Ticks are counted, so that a pause of the whole process does not fail a message.
  const tickMs = Math.min(tickMsMax, call.timeoutMs)
  let leftMs = call.timeoutMs
  const timer = setInterval(() => (leftMs -= tickMs) < 0 && late.abort(), tickMs)
  worker.ref()
  worker.postMessage(call)
  try {
    const [result] = await once(worker, "message", { signal: late.signal })
    worker.unref()
    idleThread.release()
    return result as JqResult
  } catch {
    const error = late.signal.aborted ? `the program takes more than ${call.timeoutMs} ms` : "the program needs too much memory"
    await stop()
    return { error }
  } finally {
    clearInterval(timer)
  }
}

/** Rejects with an `Outage` if the thread cannot be started. */
export const runJq = async (tenant: string, call: JqCall): Promise<JqResult> => {
  const asked = Effect.tryPromise({ try: () => ask(call), catch: (error) => error })
  return Effect.runPromise(turns.run(asked, { tenant }))
}

/**
 * Runs a batch of jq calls in the process's one thread for them. The caller must not ask for a second batch meanwhile.
 *
 * The thread starts with the first call and ends a while after the last. A program that exceeds its time or memory ends the thread, and the
 * next call starts a new one.
 */
import { once } from "node:events"
import { Worker } from "node:worker_threads"
import { IdleThread } from "@effectmq/runtime/caches/IdleThread"
import { threadShares } from "@effectmq/runtime/memory/threadShares"
import { Outage } from "../Connector.js"
import type { JqAnswer, JqBatch } from "./jqThread.js"

const graceMs = 1000
const tickMsMax = 100
const memoryBytesMax = 256 * 1024 * 1024

/** Node cannot run the sources, so from there it takes the built file. */
const script = new URL(import.meta.url.endsWith(".ts") ? "../../dist/jq/jqThread.js" : "./jqThread.js", import.meta.url)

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

/** Rejects with an `Outage` if the thread cannot be started. */
export const askJqThread = async (batch: JqBatch, timeoutMs: number): Promise<JqAnswer> => {
  idleThread.keep()
  const worker = (current ??= await start())
  const late = new AbortController()
  // Ticks are counted, so that a pause of the whole process does not fail a message.
  const tickMs = Math.min(tickMsMax, timeoutMs)
  let leftMs = timeoutMs
  const timer = setInterval(() => (leftMs -= tickMs) < 0 && late.abort(), tickMs)
  worker.ref()
  worker.postMessage(batch)
  try {
    const [answer] = await once(worker, "message", { signal: late.signal })
    worker.unref()
    idleThread.release()
    return answer as JqAnswer
  } catch {
    const error = late.signal.aborted ? `the program takes more than ${timeoutMs} ms` : "the program needs too much memory"
    await stop()
    // Any input of a larger batch may be the cause.
    return { results: batch.inputs.length === 1 ? [{ error }] : [], elapsedMs: timeoutMs }
  } finally {
    clearInterval(timer)
  }
}

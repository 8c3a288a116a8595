/**
 * The process's one encoder thread. It starts with the first file and ends a while after the last. If it dies, the open files fail and the
 * next file gets a new one.
 */
import { Worker } from "node:worker_threads"
import { IdleThread } from "@effectmq/runtime/caches/IdleThread"
import { threadShares, youngGenerationMebibytes } from "@effectmq/runtime/memory/threadShares"
import type { Answer, Called, EncoderCall } from "./EncoderCalls.js"

const graceMs = 1000

/** Node cannot run the sources, so from there it takes the built file. */
const script = new URL(import.meta.url.endsWith(".ts") ? "../dist/encoderThread.js" : "./encoderThread.js", import.meta.url)

const startThread = (): Worker => {
  const resourceLimits = { maxOldGenerationSizeMb: 1024, maxYoungGenerationSizeMb: youngGenerationMebibytes() }
  // The thread works while the main thread does, so it gets only a part of the budget.
  return new Worker(script, { execArgv: [], resourceLimits, workerData: { decoding: threadShares.decoding / 2 } })
}

export class EncoderWorker {
  private static current: EncoderWorker | undefined
  private readonly worker = startThread()
  private readonly waiting: Array<(answer: Answer) => void> = []
  private readonly open = new Set<number>()
  private readonly idle = new IdleThread(() => this.stop(), graceMs)
  private lastFile = 0
  private failure: string | undefined

  private constructor() {
    this.worker.on("message", (answer: Answer) => this.waiting.shift()?.(answer))
    this.worker.on("error", (error) => this.ended(String(error)))
    this.worker.on("exit", () => this.ended("the encoder thread has ended"))
  }

  static openFile(): { call(call: EncoderCall): Promise<Answer>; close(): void } {
    EncoderWorker.current ??= new EncoderWorker()
    const thread = EncoderWorker.current
    const file = ++thread.lastFile
    thread.idle.keep()
    thread.worker.ref()
    thread.open.add(file)
    return { call: (call) => thread.call({ file, call }), close: () => thread.close(file) }
  }

  private call(called: Called): Promise<Answer> {
    return new Promise((resolve) => {
      if (this.failure !== undefined) return resolve({ error: this.failure })
      this.worker.postMessage(called)
      this.waiting.push(resolve)
    })
  }

  private close(file: number): void {
    void this.call({ file, call: { call: "close" } })
    this.open.delete(file)
    if (this.open.size > 0) return
    this.worker.unref()
    this.idle.release()
  }

  private stop(): void {
    this.ended("the encoder thread was idle")
    void this.worker.terminate()
  }

  private ended(failure: string): void {
    this.failure ??= failure
    if (EncoderWorker.current === this) EncoderWorker.current = undefined
    for (const resolve of this.waiting.splice(0)) resolve({ error: this.failure })
  }
}

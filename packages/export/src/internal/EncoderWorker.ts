/**
 * The process's one encoder thread. It starts with the first file and ends a while after the last. If it dies, the open files fail and the
 * next file gets a new one.
 */
import { Worker } from "node:worker_threads"
import type { Answer, Called, EncoderCall } from "./EncoderCalls.js"

const idleMs = 30_000

/** Node cannot run the sources, so from there it takes the built file. */
const script = new URL(
  import.meta.url.endsWith(".ts") ? "../../dist/internal/encoderThread.js" : "./encoderThread.js",
  import.meta.url
)

export class EncoderWorker {
  private static current: EncoderWorker | undefined
  private readonly worker = new Worker(script, { execArgv: [], resourceLimits: { maxOldGenerationSizeMb: 1024 } })
  private readonly waiting: Array<(answer: Answer) => void> = []
  private readonly open = new Set<number>()
  private lastFile = 0
  private idle: NodeJS.Timeout | undefined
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
    clearTimeout(thread.idle)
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
    this.idle = setTimeout(() => {
      this.ended("the encoder thread was idle")
      void this.worker.terminate()
    }, idleMs).unref()
  }

  private ended(failure: string): void {
    this.failure ??= failure
    if (EncoderWorker.current === this) EncoderWorker.current = undefined
    for (const resolve of this.waiting.splice(0)) resolve({ error: this.failure })
  }
}

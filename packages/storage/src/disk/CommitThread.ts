/**
 * Runs the commits of one log, one at a time. On this machine's disk, a log in regular use gets a thread of its own. Its three calls then cost one
 * hand-over instead of three, and they never queue in Node's thread pool behind reads, password hashes, compression or an application's work.
 *
 * The thread takes about 8 MiB, so a log that is rarely synced uses the pool. So does a log whose thread cannot start.
 */
import { Worker } from "node:worker_threads"
import type { DiskCall, DiskService } from "./Disk.js"
import { type Commit, type CommitResult, commitInSteps } from "./Commit.js"
import { type DiskWrite, sizeBytesOf } from "./DiskWrite.js"
import { descriptorOf, pendingCalls, sync, toDiskError, write, writev } from "./nodeCalls.js"

const commitsBeforeThread = 100
const witnessBytesMax = 512

/** The positions in the shared array of numbers. Each write has a descriptor, a position and a size. */
const writeAt = 0
const witnessAt = 3
const reportsWriteAt = 6

/** It is a string, so that no bundler has to find a file or can rewrite the code. */
const source = `
const fs = require("node:fs")
const { parentPort, workerData: { bytes, numbers, signal } } = require("node:worker_threads")
const write = (at, start) => {
  for (let done = 0; done < numbers[at + 2]; ) {
    const count = fs.writeSync(numbers[at], bytes, start + done, numbers[at + 2] - done, numbers[at + 1] + done)
    if (count <= 0) throw new Error("nothing could be written")
    done += count
  }
}
parentPort.postMessage("ready")
for (;;) {
  while (Atomics.exchange(signal, 0, 0) === 0) Atomics.wait(signal, 0, 0)
  let step = "write"
  try {
    write(${writeAt}, ${witnessBytesMax})
    if (numbers[${reportsWriteAt}] === 1) parentPort.postMessage("written")
    step = "sync"
    fs.fdatasyncSync(numbers[${writeAt}])
    step = "witness"
    write(${witnessAt}, 0)
    parentPort.postMessage("done")
  } catch ({ code, message }) {
    parentPort.postMessage({ step, code, message })
  }
}`

interface Failure {
  readonly step: "write" | "sync" | "witness"
  readonly code?: string | undefined
  readonly message: string
}

interface Running extends DiskCall {
  readonly commit: Commit
  isWriting: boolean
  resolve(result: CommitResult): void
  reject(error: unknown): void
}

interface SharedMemory {
  /** The witness, and then the bytes for the log. */
  readonly bytes: Uint8Array
  readonly numbers: Float64Array
  readonly signal: Int32Array
}

export class CommitThread {
  #commits = 0
  #worker: Worker | undefined
  /** Present while the thread takes commits. */
  #shared: SharedMemory | undefined
  #running: Running | undefined

  constructor(
    private readonly disk: DiskService,
    private readonly writeBytesMax: number
  ) {}

  get isStarted(): boolean {
    return this.#shared !== undefined
  }

  run(commit: Commit): Promise<CommitResult> {
    if (++this.#commits === commitsBeforeThread) this.#start()
    const shared = this.#shared
    const fits = commit.write === undefined || sizeBytesOf(commit.write) <= this.writeBytesMax
    if (shared === undefined || !fits || commit.otherSync !== undefined) return commitInSteps(this.disk, commit)
    return new Promise((resolve, reject) => {
      const isWriting = commit.write !== undefined
      share(shared, writeAt, witnessBytesMax, commit.write)
      share(shared, witnessAt, 0, commit.witness)
      shared.numbers[writeAt] = descriptorOf(commit.file)
      shared.numbers[reportsWriteAt] = isWriting && commit.reportsWrite === true ? 1 : 0
      this.#running = { action: "write and sync", path: commit.file.path, commit, isWriting, resolve, reject }
      pendingCalls.add(this.#running)
      this.#worker?.ref()
      Atomics.store(shared.signal, 0, 1)
      Atomics.notify(shared.signal, 0)
    })
  }

  /** No commit may be running. */
  async close(): Promise<void> {
    const worker = this.#worker
    this.#commits = commitsBeforeThread
    this.#worker = this.#shared = undefined
    await worker?.terminate()
  }

  #start(): void {
    const { disk } = this
    // A disk that replaces one of these calls must keep getting it.
    if (disk.sync !== sync || disk.write !== write || disk.writev !== writev) return
    try {
      const shared: SharedMemory = {
        bytes: new Uint8Array(new SharedArrayBuffer(witnessBytesMax + this.writeBytesMax)),
        numbers: new Float64Array(new SharedArrayBuffer(8 * (reportsWriteAt + 1))),
        signal: new Int32Array(new SharedArrayBuffer(4))
      }
      const resourceLimits = { maxYoungGenerationSizeMb: 1 }
      const worker = new Worker(source, { eval: true, execArgv: [], env: {}, workerData: shared, resourceLimits })
      this.#worker = worker
      worker.on("message", (message: "ready" | "written" | "done" | Failure) => {
        if (message === "written") this.#written()
        else if (message !== "ready") this.#end(message === "done" ? undefined : message)
        else if (this.#worker === worker) this.#shared = shared
      })
      const lost = (message: string) => {
        this.#shared = undefined
        this.#end({ step: this.#running?.isWriting === true ? "write" : "sync", message })
      }
      worker.on("error", ({ message }) => lost(message)).on("exit", () => lost("its thread has ended"))
      worker.unref()
    } catch {
      // The process may not start threads, as under Node's permission model.
    }
  }

  #written(error?: unknown): void {
    const running = this.#running
    if (running?.isWriting !== true) return
    running.isWriting = false
    running.commit.written?.(error)
  }

  #end(failure: Failure | undefined): void {
    const running = this.#running
    if (running === undefined) return
    const { commit, path, reject, resolve } = running
    this.#written(failure?.step === "write" ? toDiskError("write to", path, failure) : undefined)
    this.#running = undefined
    pendingCalls.delete(running)
    this.#worker?.unref()
    if (failure === undefined) resolve({ isSynced: true })
    else if (failure.step === "write") resolve({ isSynced: false })
    else if (failure.step === "sync") reject(toDiskError("sync", path, failure))
    else resolve({ isSynced: true, witnessError: toDiskError("write to", commit.witness?.file.path ?? path, failure) })
  }
}

const share = ({ bytes, numbers }: SharedMemory, at: number, start: number, write: DiskWrite | undefined): void => {
  let end = start
  for (const buffer of write?.buffers ?? []) {
    bytes.set(buffer, end)
    end += buffer.length
  }
  numbers[at] = write === undefined ? -1 : descriptorOf(write.file)
  numbers[at + 1] = write?.position ?? 0
  numbers[at + 2] = end - start
}
